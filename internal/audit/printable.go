package audit

import (
	"strconv"
	"strings"
	"unicode"
)

// Printable escapes the characters in text that a terminal would interpret.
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
