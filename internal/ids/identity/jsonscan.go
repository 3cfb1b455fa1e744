package identity

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// jsonScanner checks that a value is JSON, and finds several paths in the same pass. Every byte of
// every record goes through it, and the strict libraries take several times as long.
//
// It follows RFC 8259, but accepts any byte above 0x7f in a string, because log lines are often not
// UTF-8. It also accepts NaN, Infinity and -Infinity, which Python writes. Its methods take a
// position and return the next one, which is negative after an error.
type jsonScanner struct {
	b     []byte
	paths []path
	found [MaxParts][]byte // the text of each path's value
	twice set              // paths on which a name comes twice
	name  []byte

	inner   []byte // the texts in the strings that paths have entered
	strings int    // how many of these strings enclose b
	broken  set    // paths that have entered a text that is not JSON
	deep    set    // paths that have entered a text that is too deep
}

// Positions after a fault.
const (
	malformed = -1
	tooDeep   = -2
	notFinite = -3 // only in a field that is part of an id
)

var byteOrderMark = []byte("\xef\xbb\xbf")

func (s *jsonScanner) scan(value []byte, paths []path) Why {
	s.b = bytes.TrimPrefix(jsonPayload(value), byteOrderMark)
	s.paths = paths
	s.inner = s.inner[:0]
	s.twice, s.broken, s.deep = 0, 0, 0
	clear(s.found[:len(paths)])
	end := s.value(skipSpace(s.b, 0), 0, allOf(paths))
	switch {
	case end == tooDeep:
		return TooLarge
	case end < 0 || skipSpace(s.b, end) < len(s.b):
		return Unreadable
	}
	return Found
}

// value reads the value at i. on are the paths that lead to it or through it.
func (s *jsonScanner) value(i, depth int, on set) (end int) {
	b := s.b
	if i >= len(b) {
		return malformed
	}
	ends := endingAt(s.paths, on, depth)
	c := b[i]
	switch {
	case c == '"':
		end = skipString(b, i)
		if end >= 0 && on != ends {
			s.inString(b[i+1:end-1], depth, on&^ends)
		}
	case c != '{' && c != '[':
		end = skipScalar(b, i)
	case depth == MaxDepth:
		return tooDeep
	case c == '{':
		end = s.object(i, depth, on&^ends)
	default:
		end = s.array(i, depth, on&^ends)
	}
	for ; ends != 0 && end >= 0; ends &= ends - 1 {
		s.found[ends.first()] = b[i:end]
	}
	return end
}

// object reads an object. Its loop takes most of the time, so it makes no call for a member with a
// plain string and no spaces.
func (s *jsonScanner) object(i, depth int, on set) int {
	b := s.b
	i = skipSpace(b, i+1)
	if is(b, i, '}') {
		return i + 1
	}
	for seen := set(0); ; i++ {
		if !is(b, i, '"') {
			i = skipSpace(b, i)
			if !is(b, i, '"') {
				return malformed
			}
		}
		var next set
		if end := skipPlain(b, i+1); is(b, end, '"') && is(b, end+1, ':') {
			next = named(s.paths, on, depth, b[i+1:end])
			i = end + 2
		} else {
			next, i = s.member(i, depth, on)
			if i < 0 {
				return i
			}
		}
		i = skipSpace(b, i)
		switch {
		case next != 0:
			s.twice |= seen & next
			seen |= next
			i = s.value(i, depth+1, next)
		case is(b, i, '"'):
			end := skipPlain(b, i+1)
			if is(b, end, '"') && is(b, end+1, ',') {
				i = end + 1
				continue
			}
			i = skipString(b, end-1)
		case uint(i) < uint(len(b)) && b[i] != '{' && b[i] != '[':
			i = skipScalar(b, i)
		default:
			i = s.value(i, depth+1, 0)
		}
		if i < 0 {
			return i
		}
		i = skipSpace(b, i)
		if is(b, i, '}') {
			return i + 1
		}
		if !is(b, i, ',') {
			return malformed
		}
	}
}

// member reads a name and its colon. next are the paths that continue with that name.
func (s *jsonScanner) member(i, depth int, on set) (next set, end int) {
	end = skipString(s.b, i)
	if end < 0 {
		return 0, end
	}
	if on != 0 {
		s.name = appendUnquoted(s.name[:0], s.b[i+1:end-1])
		next = named(s.paths, on, depth, s.name)
	}
	end = skipSpace(s.b, end)
	if !is(s.b, end, ':') {
		return 0, malformed
	}
	return next, end + 1
}

func is(b []byte, i int, c byte) bool { return uint(i) < uint(len(b)) && b[i] == c }

func (s *jsonScanner) array(i, depth int, on set) int {
	b := s.b
	i = skipSpace(b, i+1)
	if is(b, i, ']') {
		return i + 1
	}
	for index := 0; ; index++ {
		i = s.value(i, depth+1, numbered(s.paths, on, depth, index))
		if i < 0 {
			return i
		}
		i = skipSpace(b, i)
		if is(b, i, ']') {
			return i + 1
		}
		if !is(b, i, ',') {
			return malformed
		}
		i = skipSpace(b, i+1)
	}
}

func skipSpace(b []byte, i int) int {
	for uint(i) < uint(len(b)) && b[i] <= ' ' && (b[i] == ' ' || b[i] == '\n' || b[i] == '\t' || b[i] == '\r') {
		i++
	}
	return i
}

// skipPlain returns the position of the first quote, backslash or control character. It looks at eight
// bytes at a time, and may stop early among the last eight.
func skipPlain(b []byte, i int) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; i <= len(b)-8; i += 8 {
		w := binary.LittleEndian.Uint64(b[i : i+8 : i+8])
		// Flipping bit 1 turns a quote into 0x20, and leaves control characters below that.
		if hits := ((w ^ ones*2 - ones*0x21) | (w ^ ones*'\\' - ones)) &^ w & highs; hits != 0 {
			return i + bits.TrailingZeros64(hits)>>3
		}
	}
	return i
}

// skipString skips the rest of a string. i is its quote, or a plain character in it.
func skipString(b []byte, i int) int {
	for i++; ; {
		i = skipPlain(b, i)
		switch {
		case i >= len(b):
			return malformed
		case b[i] == '"':
			return i + 1
		case b[i] < ' ':
			return malformed
		case b[i] != '\\':
			i++
		case i+1 < len(b) && escapes[b[i+1]] != 0:
			i += 2
		case codeUnit(b[i:]) >= 0:
			i += 6
		default:
			return malformed
		}
	}
}

// escapes maps the character after a backslash to what it stands for.
var escapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// codeUnit returns what an escape such as \u00e9 at the start of b stands for, −1 if there is none.
func codeUnit(b []byte) (unit rune) {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return -1
	}
	for _, c := range b[2:6] {
		lower := c | 0x20
		switch {
		case '0' <= c && c <= '9':
			unit = unit<<4 | rune(c-'0')
		case 'a' <= lower && lower <= 'f':
			unit = unit<<4 | rune(lower-'a'+10)
		default:
			return -1
		}
	}
	return unit
}

// skipScalar skips a number, true, false, null, NaN or Infinity.
func skipScalar(b []byte, i int) int {
	rest := b[i:]
	switch {
	case b[i] <= '9':
	case len(rest) >= 4 && (string(rest[:4]) == "true" || string(rest[:4]) == "null"):
		return i + 4
	case len(rest) >= 5 && string(rest[:5]) == "false":
		return i + 5
	case len(rest) >= 3 && string(rest[:3]) == "NaN":
		return i + 3
	}
	if b[i] == '-' {
		i++
	}
	if is(b, i, 'I') && bytes.HasPrefix(b[i:], []byte("Infinity")) {
		return i + len("Infinity")
	}
	if i < len(b) && b[i] == '0' {
		i++
	} else {
		i = skipDigits(b, i)
		if i < 0 {
			return i
		}
	}
	if i < len(b) && b[i] == '.' {
		i = skipDigits(b, i+1)
		if i < 0 {
			return i
		}
	}
	if i < len(b) && b[i]|0x20 == 'e' {
		i++
		if i < len(b) && (b[i] == '+' || b[i] == '-') {
			i++
		}
		return skipDigits(b, i)
	}
	return i
}

// skipDigits skips at least one digit.
func skipDigits(b []byte, start int) int {
	i := start
	for uint(i) < uint(len(b)) && b[i]-'0' <= 9 {
		i++
	}
	if i == start {
		return malformed
	}
	return i
}
