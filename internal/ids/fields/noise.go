package fields

import (
	"bytes"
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
	timeOfDay  = regexp.MustCompile(`^(\d\d:\d\d|(.{0,30}[ T])?\d?\d:\d\d:\d\d([^:].{0,40})?)$`)
	dotNetTime = regexp.MustCompile(`^(6[34]\d{16}|/Date\(.*\)/)$`)
	// Jackson writes a time as an array of numbers, or as an object.
	partOfTime = regexp.MustCompile(`\.(\d|nano|seconds?|epochSecond|minute|hour)$`)

	hexID     = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|^\d*[a-f][\da-f]*$`)
	ulid      = regexp.MustCompile(`^0[\dA-HJKMNP-TV-Z]{25}$`)
	shortID   = regexp.MustCompile(`^-?[[:xdigit:]]{8,}$`)
	wholeWord = regexp.MustCompile(`[A-Z][a-z]{2,}|\b[a-z]{3,}\b`)
)

// noiseOf judges the only value of a column.
func (t *Table) noiseOf(c *Column, text []byte) noise {
	const minID, maxID = 16, 100 // a longer text is rather a payload in Base64
	shape := c.Shape()
	switch {
	case c.IsTrace() && !slices.Contains(Words(c.Part), "stack"):
		return aTrace
	case len(text) > maxID:
		return noNoise
	case t.IsTime(c), timeOfDay.Match(text), !c.namesID && dotNetTime.Match(text):
		return aTime
	case (shape == Integer || shape == Code || shape == Time) && namesMoment(c.Part, text):
		return aTime
	case shape == Random && !isMadeOfWords(text), len(text) >= minID && (hexID.Match(text) || ulid.Match(text)):
		return aRandomID
	case c.Kind == identity.KindHeader && shortID.Match(text) && (c.namesID || shape == Code || len(text) >= minID):
		return aRandomID
	}
	return noNoise
}

// mayBeData reports whether a field that counts as a time or a trace can also tell two payments apart: a due date, a bank's trace
// number, or a small number under a time's name. No advice may leave that out.
func mayBeData(c *Column, n noise, text []byte, recordTime int64) bool {
	const bankTrace, epochSeconds = 15, 10 // digits; the decimal ids of tracers are longer
	isNumber := len(text) > 0 && len(bytes.Trim(text, "0123456789.-")) == 0 && c.Shape() != Time
	switch n {
	case aTrace:
		return isNumber && len(text) <= bankTrace
	case aTime:
		return isAhead(text, recordTime) || isNumber && len(text) < epochSeconds && !partOfTime.MatchString(c.Part)
	}
	return false
}

// isMadeOfWords reports whether a text is a name such as OrderCreatedEventV1.
func isMadeOfWords(text []byte) bool { return 3*len(wholeWord.ReplaceAll(text, nil)) <= len(text) }

// namesMoment reports whether a part has the name of a time. With a small number, a name such as retryTime is a counter's.
func namesMoment(part string, text []byte) bool {
	whole := partOfTime.ReplaceAllString(part, "")
	words := Words(whole)
	last := words[len(words)-1]
	return slices.Contains(timeEnds, last) || strings.HasSuffix(last, "time") && (len(text) > 4 || whole != part)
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
