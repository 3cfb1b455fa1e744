package properties

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// jaasToken matches a comment, a text in quotes, a sign or a word.
var jaasToken = regexp.MustCompile(`^\s*(?:(//[^\n]*|/\*(?s:.*?)\*/)|"((?:[^"\\\n]|\\.)*)"|'((?:[^'\\\n]|\\.)*)'|([=;])|([^\s=;"']+))`)

var jaasEscape = regexp.MustCompile(`\\([0-3][0-7]{2}|[0-7]{1,2}|.)`)

// token is = or ; if sign is set. Otherwise it is a word or a text.
type token struct {
	text string
	sign bool
}

// parseJAAS reads `module flag name=value ...;`, and returns the module's class and its options.
func parseJAAS(line string) (module string, options File, err error) {
	var all []token
	for rest := strings.TrimSpace(line); rest != ""; {
		m := jaasToken.FindStringSubmatch(rest)
		if m == nil {
			return "", nil, errors.New("a quote is not closed")
		}
		rest = rest[len(m[0]):]
		if m[1] == "" {
			all = append(all, token{text: jaasEscape.ReplaceAllStringFunc(m[2]+m[3], unescapeJAAS) + m[4] + m[5], sign: m[4] != ""})
		}
	}
	end := slices.Index(all, token{";", true})
	switch {
	case len(all) == 1:
		return "", nil, errors.New(`it is one word: write the login module and its options, without quotes around the whole`)
	case end < 0:
		return "", nil, errors.New(`it does not end with a semicolon; if it continues on the next line, end the line with \ and no space after it`)
	case end < 2 || !slices.Contains([]string{"required", "requisite", "sufficient", "optional"}, strings.ToLower(all[1].text)):
		return "", nil, errors.New(`it must begin with a login module and the word required`)
	case end < len(all)-1:
		return "", nil, errors.New("it continues after the semicolon, but a client has only one login module")
	}
	options = make(File)
	for option := range slices.Chunk(all[2:len(all)-1], 3) {
		if len(option) < 3 || option[0].sign || option[1] != (token{"=", true}) || option[2].sign {
			return "", nil, errors.New(`its options must have the form name="value"`)
		}
		options[option[0].text] = option[2].text
	}
	return all[0].text, options, nil
}

// unescapeJAAS reads one escape as java.io.StreamTokenizer does.
func unescapeJAAS(escape string) string {
	if n, err := strconv.ParseUint(escape[1:], 8, 8); err == nil {
		return string(rune(n))
	}
	if i := strings.Index("abfnrtv", escape[1:]); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return escape[1:]
}
