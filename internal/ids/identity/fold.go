package identity

import (
	"cmp"
	"unicode"
	"unicode/utf8"
)

// nextFolded returns the first character of a text in upper case, and the rest. A byte that is not UTF-8 gives U+FFFD.
func nextFolded(text []byte) (c rune, rest []byte) {
	c, size := utf8.DecodeRune(text)
	if c >= utf8.RuneSelf { // the Kelvin sign has no upper case, but its lower case is k
		c = unicode.ToLower(c)
	}
	return unicode.ToUpper(c), text[size:]
}

// compareFolded orders two texts without regard to their case.
func compareFolded(a, b []byte) int {
	for len(a) > 0 && len(b) > 0 {
		if a[0] == b[0] && a[0] < utf8.RuneSelf {
			a, b = a[1:], b[1:]
			continue
		}
		var x, y rune
		x, a = nextFolded(a)
		y, b = nextFolded(b)
		if x != y {
			return cmp.Compare(x, y)
		}
	}
	return cmp.Compare(len(a), len(b))
}

func appendFolded(to, text []byte) []byte {
	for len(text) > 0 {
		var c rune
		c, text = nextFolded(text)
		to = utf8.AppendRune(to, c)
	}
	return to
}
