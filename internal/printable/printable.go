// Package printable keeps the text of users from controlling a terminal, or forging a line.
package printable

import (
	"strconv"
	"strings"
	"unicode"
)

// IsUnsafe reports whether a character controls a terminal, ends a line, or changes the direction of the text around it.
func IsUnsafe(c rune) bool {
	if c < 0x7f {
		return c < ' '
	}
	return unicode.In(c, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Name returns a name as valid UTF-8, with escapes such as \x1b for unsafe characters. It allocates nothing for an
// ordinary name.
func Name(name string) string { return escape(strings.ToValidUTF8(name, "\uFFFD"), IsUnsafe) }

// Text also escapes the characters that can't be seen, since two ids may differ only in those.
func Text(text string) string {
	return escape(string([]rune(text)), func(c rune) bool { return !unicode.IsPrint(c) }) // each invalid byte becomes U+FFFD
}

func escape(text string, mustEscape func(rune) bool) string {
	if !strings.ContainsFunc(text, mustEscape) {
		return text
	}
	var b strings.Builder
	for _, c := range text {
		if mustEscape(c) {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(c), "'"))
		} else {
			b.WriteRune(c)
		}
	}
	return b.String()
}
