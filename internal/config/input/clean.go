// Package input reads values and text files as people type and save them. Settings, flags and
// annotations all use it.
//
// An ordinary form gives the same result as the clean one. A form that may mean two things gives
// an error that says what to write. Errors quote the text, so don't pass secrets to the readers of
// values.
package input

import (
	"regexp"
	"strings"
	"unicode"
)

// isBlank reports whether c is a space, or a character that editors and web pages add invisibly.
func isBlank(c rune) bool {
	return unicode.IsSpace(c) || unicode.Is(unicode.Cf, c)
}

// Trim removes spaces and invisible characters from both ends.
func Trim(text string) string { return strings.TrimFunc(text, isBlank) }

// Unquote removes spaces and pairs of quotes around a whole value. Docker leaves those of an env
// file. Quotes stay if the same quote is also inside, as in "a","b".
func Unquote(text string) string {
	text = Trim(text)
	for _, pair := range [][2]string{{`"`, `"`}, {`'`, `'`}, {"“", "”"}, {"‘", "’"}} {
		rest, opens := strings.CutPrefix(text, pair[0])
		inner, closes := strings.CutSuffix(rest, pair[1])
		if opens && closes && !strings.Contains(inner, pair[1]) {
			return Unquote(inner)
		}
	}
	return text
}

var (
	quotedWithComment = regexp.MustCompile(`^("[^"]*"|'[^']*')(\s+#.*)?$`)
	spacedComment     = regexp.MustCompile(`(^|[ \t])#([ \t].*)?$`)
	anyComment        = regexp.MustCompile(`(?m)(^|\s)#.*$`)
)

// Clean removes what an env file leaves around a value: spaces, CR, quotes and a comment. In free
// text, a comment begins with a # that has spaces on both sides.
func Clean(text string) string {
	text = Trim(text)
	if found := quotedWithComment.FindStringSubmatch(text); found != nil {
		return Unquote(found[1])
	}
	return Unquote(spacedComment.ReplaceAllString(text, ""))
}

// bare is like Clean, for values that have no #. Each word that begins with # starts a comment.
func bare(text string) string { return Unquote(anyComment.ReplaceAllString(Clean(text), "")) }

// List returns the items of a list. Commas, semicolons, spaces or new lines separate them. The
// list may be written as in JSON or YAML. Empty items are left out.
func List(text string) (items []string) {
	text = bare(text)
	if n := len(text); n >= 2 && text[0] == '[' && text[n-1] == ']' && !beginsWithIPv6.MatchString(text) {
		text = text[1 : n-1]
	}
	for _, item := range strings.FieldsFunc(text, func(c rune) bool { return c == ',' || c == ';' || isBlank(c) }) {
		item = Unquote(item)
		if item != "" && item != "-" {
			items = append(items, item)
		}
	}
	return items
}

var beginsWithIPv6 = regexp.MustCompile(`^\[[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*(%[^\]]*)?\]`)
