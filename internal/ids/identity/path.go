package identity

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// signs have a meaning in other path languages, or in regular expressions. In a name they need a
// backslash, so that such a path causes an error instead of silently matching nothing.
const signs = "[](){}*?|^\"'`,"

func parsePath(kind Kind, text string) (path, error) {
	word := kind.String()
	advice := "write the exact names with dots between them, such as " + word + ":items.0.sku; put a backslash before a sign that is part of a name"
	if kind == KindProtobuf {
		advice = "write the fields' numbers from the .proto file with dots between them, such as protobuf:2.1"
	}
	switch {
	case text != strings.Trim(text, quotes) && !strings.Contains(text, `\`):
		return nil, &fault{"has quotes", "leave them out"}
	case text == "$", strings.HasPrefix(text, "$."), strings.HasPrefix(text, "$["):
		return nil, &fault{"is JSONPath", advice}
	case text[0] == '/':
		return nil, &fault{"is a JSON pointer", advice}
	}
	var all path
	var name []byte
	for i := 0; i <= len(text); i++ {
		switch {
		case i == len(text) || text[i] == '.':
			if len(name) == 0 {
				return nil, &fault{"has an empty name in its path", advice}
			}
			all = append(all, newStep(string(name)))
			name = name[:0]
		case text[i] == '\\':
			c, n := unescape(text[i+1:])
			if n == 0 {
				return nil, &fault{"looks like a regular expression", advice}
			}
			name = append(name, c)
			i += n
		case strings.IndexByte(`"'`+"`", text[i]) >= 0:
			return nil, &fault{"has quotes", advice}
		case text[i] == ',':
			return nil, &fault{"has a comma", "join parts by +"}
		case text[i] == '[' && !strings.ContainsAny(text, "*?|^-"):
			return nil, &fault{"has brackets", advice}
		case strings.IndexByte(signs, text[i]) >= 0:
			return nil, &fault{"looks like a regular expression", advice}
		default:
			name = append(name, text[i])
		}
	}
	if len(all) > MaxSteps {
		return nil, &fault{what: fmt.Sprintf("has a path of more than %d names", MaxSteps)}
	}
	for _, s := range all {
		if !utf8.ValidString(s.name) {
			return nil, &fault{what: "has a name that is not UTF-8"}
		}
		if kind == KindProtobuf && (s.number < 1 || s.number > int(protowire.MaxValidNumber)) {
			return nil, &fault{"has " + show(s.name) + ", which is not a field's number", advice}
		}
	}
	return all, nil
}

// unescape reads what follows a backslash. n is 0 if that is not an escape.
func unescape(text string) (c byte, n int) {
	if len(text) >= 3 && text[0] == 'x' {
		if b, err := strconv.ParseUint(text[1:3], 16, 8); err == nil {
			return byte(b), 3
		}
	}
	if text != "" && text[0] < utf8.RuneSelf && (unicode.IsPunct(rune(text[0])) || unicode.IsSymbol(rune(text[0]))) {
		return text[0], 1
	}
	return 0, 0
}

func newStep(name string) step {
	if n, err := strconv.ParseInt(name, 10, 32); err == nil && n >= 0 && strconv.Itoa(int(n)) == name {
		return step{name, int(n)}
	}
	return step{name, -1}
}

// String returns the canonical text. It has nothing that ends a word, a rule or a list.
func (p path) String() string {
	var b strings.Builder
	for i, s := range p {
		if i > 0 {
			b.WriteByte('.')
		}
		for at, c := range s.name {
			switch {
			case unicode.IsSpace(c), !unicode.IsPrint(c), strings.ContainsRune(";,#"+quotes, c):
				for _, octet := range []byte(string(c)) {
					fmt.Fprintf(&b, `\x%02x`, octet)
				}
			case strings.ContainsRune(`.+\`+signs, c), i == 0 && (at == 0 && c == '/' || s.name == "$"):
				b.WriteString(`\` + string(c))
			default:
				b.WriteRune(c)
			}
		}
	}
	return b.String()
}

// tidyPath turns JSONPath, jq's paths and JSON pointers into a path.
func tidyPath(text string) string {
	if pointer, ok := strings.CutPrefix(text, "/"); ok {
		return strings.NewReplacer("/", ".", ".", `\.`, "~1", "/", "~0", "~").Replace(pointer)
	}
	if strings.HasPrefix(text, "$.") || strings.HasPrefix(text, "$[") {
		text = text[1:]
	}
	var b strings.Builder
	for text != "" {
		end := strings.IndexByte(text[1:], text[0]) + 1
		closing := strings.IndexByte(text, ']')
		switch {
		case (text[0] == '"' || text[0] == '\'') && end > 0:
			b.WriteString(path{{name: text[1:end]}}.String())
			text = text[end+1:]
		case text[0] == '[' && closing > 1 && (newStep(text[1:closing]).number >= 0 || text[1] == '"' || text[1] == '\''):
			text = "." + text[1:closing] + text[closing+1:]
		default:
			b.WriteByte(text[0])
			text = text[1:]
		}
	}
	return strings.TrimPrefix(b.String(), ".")
}
