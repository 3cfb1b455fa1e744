package suggest

import (
	"bytes"
	"regexp"
	"strconv"
	"unicode"
	"unicode/utf8"
)

// shape is what a value looks like.
type shape uint8

const (
	shapeOther    shape = iota
	shapeRandom         // such as a UUID: two messages don't get the same by chance
	shapeCode           // letters and digits, such as A-1041
	shapeInteger        // also as a string
	shapeWord           // without digits
	shapeTime           // with the time of day
	shapeFraction       // a number that may have one
	shapeText           // a sentence, an address or a date
	shapeMessage        // a Protobuf field that holds others
	shapeCount
)

var (
	clockTime = regexp.MustCompile(`^(\d{4}[-/]?\d\d[-/]?\d\d[T ]\d\d:?\d\d[\d:.,+Z -]*(\[.*\]|UTC)?|\w{3},? .{6,12} \d\d:\d\d:\d\d.{0,12})$`)
	date      = regexp.MustCompile(`^\d{4}-\d\d-\d\d$`)
)

func shapeOf(is valueType, text []byte) shape {
	switch {
	case is == typeOther:
		return shapeOther
	case is == typeNumber && text == nil:
		return shapeFraction
	case is != typeText || len(text) <= 24 && len(bytes.Trim(text, "-.0123456789")) == 0:
		n, err := strconv.ParseFloat(string(text), 64)
		switch {
		case err != nil:
		case isEpoch(n):
			return shapeTime
		case is == typeNumber || bytes.IndexByte(text, '.') >= 0:
			return shapeFraction
		default:
			return shapeInteger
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
// microseconds. Nanoseconds look like Snowflake ids, so only their name tells.
func isEpoch(n float64) bool {
	for unit := 1.0; unit <= 1e6; unit *= 1e3 {
		if 1.26e9*unit <= n && n <= 2.2e9*unit {
			return true
		}
	}
	return false
}

func shapeOfText(text []byte) shape {
	switch {
	case !utf8.Valid(text) || bytes.ContainsFunc(text, func(c rune) bool { return unicode.IsControl(c) && !unicode.IsSpace(c) }):
		if len(text) == 16 && bytes.Count(text, []byte{0}) < 4 { // a UUID as bytes
			return shapeRandom
		}
		return shapeCode
	case len(text) >= 13 && clockTime.Match(text):
		return shapeTime
	case bytes.ContainsAny(text, " \t\r\n@") || bytes.Contains(text, []byte("://")) || len(text) == 10 && date.Match(text):
		return shapeText
	case looksRandom(text):
		return shapeRandom
	case bytes.ContainsAny(text, "0123456789"):
		return shapeCode
	}
	return shapeWord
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
		if length++; class != last && last != 0 {
			changes++
		}
		last = class
	}
	return length >= 16 && digits > 0 && changes >= 6
}

// shape returns the shape of nearly all values of a column.
func (c *column) shape() shape {
	for is, n := range c.shapes {
		if n*10 >= c.rows*9 {
			return shape(is)
		}
	}
	// Some random values look like a code or a word by chance, and some codes like a number.
	random, code := c.shapes[shapeRandom], c.shapes[shapeCode]
	switch {
	case (random+code+c.shapes[shapeInteger]+c.shapes[shapeWord])*10 < c.rows*9:
		return shapeOther
	case random*2 > c.rows:
		return shapeRandom
	}
	return shapeCode
}

// counts reports whether a column's numbers mostly rise with the offsets.
func (c *column) counts() bool { return c.numbers > 0 && c.rises*10 >= c.numbers*7 }
