package fields

import (
	"slices"
	"strings"
	"unicode"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

var (
	traceHeaders = strings.Fields("trace traceparent tracestate traceid span spanid parentspanid b3 datadog newrelic elasticapmtraceparent sw8")
	traceEnds    = strings.Fields("traceparent tracestate traceid spanid tracecontext")
	timeEnds     = strings.Fields("ts timestamp at nanos datetime")
)

// Words splits a name into lower-case words: at punctuation, and before capitals.
func Words(name string) []string {
	var b strings.Builder
	last := ' '
	for _, c := range name {
		switch {
		case !unicode.IsLetter(c) && !unicode.IsDigit(c):
			c = ' '
		case unicode.IsUpper(c) && unicode.IsLower(last):
			b.WriteByte(' ')
		}
		b.WriteRune(unicode.ToLower(c))
		last = c
	}
	return strings.Fields(b.String())
}

// namesTrace reports whether a name is that of a trace. In a value, the same words can mean other things.
func namesTrace(name []string, kind identity.Kind) bool {
	whole := strings.Join(name, "")
	if kind == identity.KindHeader {
		return whole == "baggage" || slices.ContainsFunc(name, func(word string) bool { return slices.Contains(traceHeaders, word) })
	}
	return slices.ContainsFunc(traceEnds, func(end string) bool { return strings.HasSuffix(whole, end) })
}

func (c *Column) readName() {
	_, name, _ := strings.Cut(c.Part, ":")
	words := append([]string{"", ""}, Words(name)...)
	last, before := words[len(words)-1], words[len(words)-2]
	c.namesTrace = namesTrace(words, c.Kind)
	c.namesTime = slices.Contains(timeEnds, last) || before == "ts" || before == "timestamp" || before == "time" && last == "ns"
	c.namesID = c.Kind == identity.KindRecordKey || last == "id" || last == "key" || last == "number"
}

// IsTrace reports whether a column belongs to a trace.
func (c *Column) IsTrace() bool { return c.namesTrace }

// IsContainer reports whether the column is a Protobuf message, whose fields have their own
// columns.
func (c *Column) IsContainer() bool { return c.shapes[Message] == c.Rows }

// IsTime reports whether a column holds times. An id does not, even if its numbers look like times.
func (t *Table) IsTime(c *Column) bool {
	if c.namesID {
		return false
	}
	shape := c.Shape()
	switch {
	case c.namesTime:
		return shape != Word && shape != Code && shape != Prose && shape != Random
	case shape == Time: // an account's number can look like a time, too
		return c.distant*10 <= c.Rows
	}
	// The nanoseconds of a google.protobuf.Timestamp follow its seconds.
	message, isSecond := strings.CutSuffix(c.Part, ".2")
	if c.Kind != identity.KindProtobuf || !isSecond || c.Shape() != Integer || c.Max >= 1e9 {
		return false
	}
	seconds := t.byPart[message+".1"]
	return seconds != nil && seconds.Shape() == Time
}

// IsDue reports whether a column often holds a time that is still to come, such as a due date. That is no time of sending.
func (c *Column) IsDue() bool { return c.ahead*10 > c.Rows }
