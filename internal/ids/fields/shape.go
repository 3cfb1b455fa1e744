package fields

import (
	"bytes"
	"math"
	"regexp"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"
)

// Shape is what a value looks like.
type Shape uint8

// The shapes.
const (
	Other    Shape = iota
	Random         // such as a UUID: two messages don't get the same by chance
	Code           // letters and digits, such as A-1041
	Integer        // also as a string
	Word           // without digits
	Time           // with the time of day
	Fraction       // a number that may have one
	Prose          // a sentence, an address or a date
	Message        // a Protobuf field that holds others
	shapeCount
)

var (
	clockTime = regexp.MustCompile(`^(\d{4}[-/]?\d\d[-/]?\d\d[T ]\d\d:?\d\d[\d:.,+Z -]*(\[.*\]|UTC)?|\w{3},? .{6,12} \d\d:\d\d:\d\d.{0,12})$`)
	date      = regexp.MustCompile(`^\d{4}-\d\d-\d\d$`)
)

// shapeOf returns the shape of a value. recordTime is the timestamp of its record, in milliseconds.
func shapeOf(typ valueType, text []byte, recordTime int64) Shape {
	switch {
	case typ == typeOther:
		return Other
	case typ == typeNumber && text == nil:
		return Fraction
	case typ != typeText || len(text) <= 24 && len(bytes.Trim(text, "-.0123456789")) == 0:
		n, err := strconv.ParseFloat(string(text), 64)
		switch {
		case err != nil:
		case isEpoch(n, recordTime):
			return Time
		case typ == typeNumber || bytes.IndexByte(text, '.') >= 0:
			return Fraction
		default:
			return Integer
		}
	}
	return shapeOfText(text)
}

// numberIn returns a text's digits as a number, if they all stand at its end.
func numberIn(text []byte) (n float64, ok bool) {
	first := bytes.IndexAny(text, "0123456789")
	if first < 0 || len(bytes.TrimLeft(text[first:], "0123456789")) > 0 {
		return 0, false
	}
	n, err := strconv.ParseFloat(string(text[first:]), 64)
	return n, err == nil
}

// isEpoch reports whether a number is a time from 2010 to 2040, in seconds, milliseconds or
// microseconds. Nanoseconds look like Snowflake ids, so they must be within a day of the
// record's timestamp.
func isEpoch(n float64, recordTime int64) bool {
	for unit := 1.0; unit <= 1e6; unit *= 1e3 {
		if 1.26e9*unit <= n && n <= 2.2e9*unit {
			return true
		}
	}
	const day = 24 * 3600 * 1000
	return recordTime > day && math.Abs(n/1e6-float64(recordTime)) < day
}

// isDistant reports whether a text is a number that is not a time within a month of a record's
// timestamp.
func isDistant(text []byte, recordTime int64) bool {
	const month = 30 * 24 * 3600 * 1000
	n, err := strconv.ParseFloat(string(text), 64)
	for _, perMillisecond := range []float64{1e-3, 1, 1e3, 1e6} {
		if math.Abs(n/perMillisecond-float64(recordTime)) < month {
			return false
		}
	}
	return err == nil
}

// isAhead reports whether a time is more than a day after a record's timestamp. A day covers all time zones.
func isAhead(text []byte, recordTime int64) bool {
	if recordTime <= 0 {
		recordTime = time.Now().UnixMilli()
	}
	limit := time.UnixMilli(recordTime).Add(24 * time.Hour)
	if day, err := time.Parse(time.DateOnly, string(text[:min(len(text), len(time.DateOnly))])); err == nil {
		return day.After(limit)
	}
	seconds, err := strconv.ParseFloat(string(text), 64)
	for err == nil && seconds > 1e10 { // it has a smaller unit
		seconds /= 1000
	}
	return err == nil && seconds > float64(limit.Unix())
}

func shapeOfText(text []byte) Shape {
	switch {
	case !utf8.Valid(text) || bytes.ContainsFunc(text, func(c rune) bool { return unicode.IsControl(c) && !unicode.IsSpace(c) }):
		if len(text) == 16 && bytes.Count(text, []byte{0}) < 4 { // a UUID as bytes
			return Random
		}
		return Code
	case len(text) >= 13 && clockTime.Match(text):
		return Time
	case bytes.ContainsAny(text, " \t\r\n@") || bytes.Contains(text, []byte("://")) || len(text) == 10 && date.Match(text):
		return Prose
	case looksRandom(text):
		return Random
	case bytes.ContainsAny(text, "0123456789"):
		return Code
	}
	return Word
}

// looksRandom reports whether a text is long, and changes often between digits, small letters and
// capitals.
func looksRandom(text []byte) bool {
	length, digits, changes, last := 0, 0, 0, 0
	for _, c := range text {
		class := 0
		switch {
		case '0' <= c && c <= '9':
			class = 1
			digits++
		case 'a' <= c && c <= 'z':
			class = 2
		case 'A' <= c && c <= 'Z':
			class = 3
		default:
			continue
		}
		length++
		if class != last && last != 0 {
			changes++
		}
		last = class
	}
	return length >= 16 && digits > 0 && changes >= 6
}

// Shape returns the shape of nearly all values of a column.
func (c *Column) Shape() Shape {
	for shape, n := range c.shapes {
		if n*10 >= c.Rows*9 {
			return Shape(shape)
		}
	}
	// Some random values look like a code or a word by chance, and some codes like a number.
	random, code := c.shapes[Random], c.shapes[Code]
	switch {
	case (random+code+c.shapes[Integer]+c.shapes[Word])*10 < c.Rows*9:
		return Other
	case random*2 > c.Rows:
		return Random
	}
	return Code
}

// Counts reports whether a column's numbers mostly rise with the offsets.
func (c *Column) Counts() bool { return c.Numbers > 0 && c.rises*10 >= c.Numbers*7 }
