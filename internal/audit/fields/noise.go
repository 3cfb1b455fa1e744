package fields

import (
	"encoding/binary"
	"regexp"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// noise says why a value may be new at each attempt to send a message. Such a value must never become part of an id.
type noise uint8

const (
	noNoise noise = iota
	aTrace
	aTime
	aRandomID
)

// A Table lets the other values of a column outvote one of an unusual shape. A single value needs these patterns.
var (
	timeOfDay = regexp.MustCompile(`^(\d\d:\d\d|(.{0,30}[ T])?\d?\d:\d\d:\d\d([^:].{0,40})?)$`)
	hexID     = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|^\d*[a-f][\da-f]*$`)
	ulid      = regexp.MustCompile(`^0[\dA-HJKMNP-TV-Z]{25}$`)
	indexes   = regexp.MustCompile(`(\.\d)+$`)
)

// noiseOf judges the only value of a column.
func (t *Table) noiseOf(c *Column, text []byte) noise {
	const minID, maxID = 16, 100 // a longer text is rather a payload in Base64
	shape := c.Shape()
	switch {
	case c.IsTrace():
		return aTrace
	case len(text) > maxID:
		return noNoise
	case t.IsTime(c), timeOfDay.Match(text), (shape == Integer || shape == Code || shape == Time) && namesMoment(c.Part):
		return aTime
	case shape == Random, len(text) >= minID && (hexID.Match(text) || ulid.Match(text)):
		return aRandomID
	}
	return noNoise
}

// namesMoment reports whether a part has the name of a time. Jackson writes one as an array of numbers.
func namesMoment(part string) bool {
	words := Words(indexes.ReplaceAllString(part, ""))
	last := words[len(words)-1]
	return slices.Contains(timeEnds, last) || strings.HasSuffix(last, "time")
}

func noiseOfHeader(h identity.Header, recordTime int64) noise {
	if len(h.Value) == 8 && isEpoch(float64(binary.BigEndian.Uint64(h.Value)), recordTime) && h.Value[0] < ' ' {
		return aTime
	}
	var alone Table
	p := identity.Candidate{Part: "header:" + string(h.Name), Kind: identity.KindHeader, Value: append(make([]byte, 4), h.Value...)}
	c := alone.columnFor(&p)
	c.observe(&p, false, &identity.Record{Timestamp: recordTime})
	return alone.noiseOf(c, h.Value)
}

// IsNoise reports whether a header holds a time, a trace or a random id.
func IsNoise(h identity.Header, recordTime int64) bool {
	return noiseOfHeader(h, recordTime) != noNoise
}
