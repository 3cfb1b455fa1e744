package audit

import (
	"strconv"
	"strings"
	"unicode"
)

// Printable returns a text in which the characters that a terminal would obey are escaped.
func Printable(text string) string {
	var b strings.Builder
	for _, c := range text { // bytes that are not UTF-8 become U+FFFD
		if unicode.IsPrint(c) {
			b.WriteRune(c)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(c), "'"))
		}
	}
	return b.String()
}
