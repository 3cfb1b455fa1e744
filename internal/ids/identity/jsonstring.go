package identity

import (
	"bytes"
	"unicode/utf16"
	"unicode/utf8"
)

// inString follows paths into a string that holds an object or an array as text. quoted is the
// valid string without its quotes. An error in the text affects only these paths.
func (s *jsonScanner) inString(quoted []byte, depth int, on set) {
	start := len(s.inner)
	inner, ok := appendInner(s.inner, quoted)
	text := inner[start:]
	i := skipSpace(text, 0)
	switch {
	case !is(text, i, '{') && !is(text, i, '['):
		return
	case !ok:
		s.broken |= on
		return
	case s.strings == MaxStrings:
		s.deep |= on
		return
	}
	outer := s.b
	s.b, s.inner = text, inner
	s.strings++
	end := s.value(i, depth, on)
	s.strings--
	s.b = outer
	switch {
	case end == tooDeep:
		s.deep |= on
	case end < 0 || skipSpace(text, end) < len(text):
		s.broken |= on
	}
}

// appendInner appends the text in a valid string, so that it can be read as JSON. Half a surrogate pair has no
// form in UTF-8, so it stays an escape. ok is false if it follows a backslash, which would change its meaning.
func appendInner(to, quoted []byte) (_ []byte, ok bool) {
	start := len(to)
	for {
		at := bytes.IndexByte(quoted, '\\')
		if at < 0 {
			return append(to, quoted...), true
		}
		to = append(to, quoted[:at]...)
		quoted = quoted[at:]
		unit := codeUnit(quoted)
		if unit < 0 {
			to = append(to, escapes[quoted[1]])
			quoted = quoted[2:]
			continue
		}
		pair := utf16.DecodeRune(unit, codeUnit(quoted[6:]))
		switch {
		case !utf16.IsSurrogate(unit):
			to = utf8.AppendRune(to, unit)
			quoted = quoted[6:]
		case pair != utf8.RuneError:
			to = utf8.AppendRune(to, pair)
			quoted = quoted[12:]
		case bytes.HasSuffix(to[start:], []byte(`\`)):
			return to, false
		default:
			to = append(to, quoted[:6]...)
			quoted = quoted[6:]
		}
	}
}
