package identity

import (
	"bytes"
	"unicode/utf16"
	"unicode/utf8"
)

// jsonField appends the value that the scanner has found for a path.
//
// Strings count by their characters. Numbers count by their text, so 1, 1.0 and "1" all differ. In
// objects and arrays, spaces and the order of members don't count.
func (r *Reader) jsonField(s *jsonScanner, index int) Why {
	text := s.found[index]
	switch {
	case s.twice&(1<<index) != 0:
		return Ambiguous // decoders disagree on which one counts
	case s.deep&(1<<index) != 0:
		return TooLarge
	case s.broken&(1<<index) != 0:
		return Unreadable
	case text == nil:
		return Missing
	case len(text) > MaxField:
		return TooLarge
	case isEmptyJSON(text):
		return Empty
	}
	r.members.all = r.members.all[:0]
	switch r.jsonValue(text, 0, 0) {
	case tooDeep:
		return TooLarge
	case notFinite:
		return NotFinite // many different values are written like this
	}
	return Found
}

func isEmptyJSON(text []byte) bool {
	switch text[0] {
	case '"':
		return len(text) == 2
	case '{', '[':
		return skipSpace(text, 1) == len(text)-1
	}
	return text[0] == 'n'
}

// jsonValue appends the value at i, which is known to be valid. It returns the value's end, or
// tooDeep or notFinite.
func (r *Reader) jsonValue(b []byte, i, depth int) (end int) {
	return r.jsonValueWithout(b, i, depth, 0)
}

// jsonValueWithout is jsonValue without the ignored fields. on are those paths of r.ignored that lead through the value.
func (r *Reader) jsonValueWithout(b []byte, i, depth int, on set) (end int) {
	if depth == MaxFieldDepth && (b[i] == '[' || b[i] == '{') {
		return tooDeep
	}
	switch b[i] {
	case '"':
		end = skipString(b, i)
		if on != 0 { // as for an id, a path may lead into a string
			if inner := innerDocument(b[i+1 : end-1]); inner != nil {
				r.out = append(r.out, tagInner)
				if failure := r.jsonValueWithout(inner, 0, depth, on); failure < 0 {
					return failure
				}
				return end
			}
		}
		r.out = append(r.out, tagText)
		start := r.open()
		r.out = appendUnquoted(r.out, b[i+1:end-1])
		r.close(start)
		return end
	case '[':
		r.out = append(r.out, tagArray)
		i = skipSpace(b, i+1)
		for index := 0; b[i] != ']'; index++ {
			next := numbered(r.ignoredPaths(), on, depth, index)
			if endingAt(r.ignoredPaths(), next, depth+1) != 0 {
				r.out = append(r.out, tagNull) // the items behind it keep their places
				i = skipValue(b, i)
			} else {
				i = r.jsonValueWithout(b, i, depth+1, next)
			}
			if i < 0 {
				return i
			}
			i = skipSeparator(b, i)
		}
	case '{':
		r.out = append(r.out, tagObject)
		first := len(r.members.all)
		for i = skipSpace(b, i+1); b[i] != '}'; i = skipSeparator(b, i) {
			m := member{start: len(r.out)}
			i = skipSeparator(b, r.jsonValue(b, i, depth+1))
			m.value = len(r.out)
			next := named(r.ignoredPaths(), on, depth, r.out[m.start+textAt:])
			if endingAt(r.ignoredPaths(), next, depth+1) != 0 {
				r.out, i = r.out[:m.start], skipValue(b, i)
				continue
			}
			i = r.jsonValueWithout(b, i, depth+1, next)
			if i < 0 {
				return i
			}
			m.end = len(r.out)
			r.members.all = append(r.members.all, m)
		}
		r.members.sort(r.out, first)
	case 't':
		r.out = append(r.out, tagTrue)
		return i + len("true")
	case 'f':
		r.out = append(r.out, tagFalse)
		return i + len("false")
	case 'n':
		r.out = append(r.out, tagNull)
		return i + len("null")
	default:
		end = skipScalar(b, i)
		if b[end-1] > '9' { // a number ends with a digit
			return notFinite
		}
		r.out = append(r.out, tagNumber)
		if r.readsMeaning() {
			r.out = AppendExact(r.out, b[i:end])
		} else {
			r.out = append(r.out, b[i:end]...)
		}
		r.out = append(r.out, tagEnd)
		return end
	}
	r.out = append(r.out, tagEnd)
	return i + 1
}

// textAt is where the characters of an appended string begin, after its tag and its length.
const textAt = 5

func (r *Reader) ignoredPaths() []path {
	if r.ignored == nil {
		return nil
	}
	return r.ignored.json
}

// skipValue skips a value that is known to be valid.
func skipValue(b []byte, i int) int {
	s := jsonScanner{b: b}
	return s.value(i, 0, 0)
}

// skipSeparator skips a comma or a colon if there is one, and the spaces around it.
func skipSeparator(b []byte, i int) int {
	i = skipSpace(b, i)
	if b[i] == ',' || b[i] == ':' {
		return skipSpace(b, i+1)
	}
	return i
}

// notUTF8 is a byte that never occurs in UTF-8. In an id it is followed by itself, or by half a
// surrogate pair. Decoders turn everything that is not Unicode into U+FFFD, which would make
// different ids equal.
const notUTF8 = 0xff

// appendUnquoted appends the characters of a valid string that has no quotes around it.
func appendUnquoted(to, text []byte) []byte {
	for {
		at := bytes.IndexByte(text, '\\')
		if at < 0 {
			return appendText(to, text)
		}
		to = appendText(to, text[:at])
		text = text[at:]
		unit := codeUnit(text)
		if unit < 0 {
			to = append(to, escapes[text[1]])
			text = text[2:]
			continue
		}
		text = text[6:]
		if !utf16.IsSurrogate(unit) {
			to = utf8.AppendRune(to, unit)
		} else if c := utf16.DecodeRune(unit, codeUnit(text)); c != utf8.RuneError {
			to = utf8.AppendRune(to, c)
			text = text[6:]
		} else {
			to = append(to, notUTF8, byte(unit>>8), byte(unit))
		}
	}
}

// appendText appends characters that have no escapes.
func appendText(to, text []byte) []byte {
	for {
		at := bytes.IndexByte(text, notUTF8)
		if at < 0 {
			return append(to, text...)
		}
		to = append(to, text[:at+1]...)
		to = append(to, notUTF8)
		text = text[at+1:]
	}
}
