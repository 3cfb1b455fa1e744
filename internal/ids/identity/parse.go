package identity

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

const choices = "use header:NAME, json:PATH, avro:PATH, protobuf:NUMBERS, cloudevents, record-key, content or timestamp; join several by +"

// quotes are the quotation marks that shells, files and word processors leave in a rule.
const quotes = "\"'`“”‘’"

// Parse reads an identity: one part, or several joined by +. Its errors say what to write.
//
// A header's name is taken literally. It may contain a +, unless a part other than timestamp
// follows the +. In a path, a backslash makes the next character part of a name, and \x20 stands
// for the byte 0x20.
//
// So in header:device+timestamp, the header's name is device+timestamp. That keeps the meaning of the rules of earlier
// releases.
func Parse(text string) (*Identity, error) {
	id, err := parse(text)
	if err == nil {
		return id, nil
	}
	if meant, e := parse(tidy(text)); e == nil {
		return nil, fmt.Errorf("%s %w: write %s", show(text), err, meant)
	}
	var f *fault
	if errors.As(err, &f) && f.advice != "" {
		return nil, fmt.Errorf("%s %w: %s", show(text), err, f.advice)
	}
	return nil, fmt.Errorf("%s %w", show(text), err)
}

// fault is what is wrong with a text. The advice is shown if tidy can't repair the text.
type fault struct{ what, advice string }

func (f *fault) Error() string { return f.what }

// show quotes a text, and leaves its backslashes as they were typed.
func show(text string) string { return strings.ReplaceAll(fmt.Sprintf("%q", text), `\\`, `\`) }

func parse(text string) (*Identity, error) {
	if strings.ContainsFunc(text, unicode.IsSpace) {
		return nil, &fault{"has a space", `join parts by + without spaces; in a path, write a space as \x20`}
	}
	id := new(Identity)
	for _, piece := range split(text) {
		p, err := parsePart(piece)
		switch {
		case err != nil:
			return nil, err
		case slices.Contains(id.Parts(), p.text):
			return nil, &fault{"has " + p.text + " twice", "name each part once"}
		case len(id.parts) == MaxParts:
			return nil, &fault{what: fmt.Sprintf("has more than %d parts", MaxParts)}
		case p.kind == KindJSON:
			p.index = len(id.json)
			id.json = append(id.json, p.path)
		case p.kind == KindAvro:
			p.index = len(id.avro)
			id.avro = append(id.avro, p.path)
		}
		id.parts = append(id.parts, p)
	}
	used := 0
	for _, k := range formats {
		if id.Has(k) {
			used++
		}
	}
	if used > 1 {
		return nil, &fault{"reads the value in several formats", "use only one of json:, avro: and protobuf:"}
	}
	if len(id.parts) == 1 && id.Has(KindTimestamp) {
		return nil, &fault{"would keep one message of each millisecond", "add what tells them apart, as in timestamp+content"}
	}
	id.text = strings.Join(id.Parts(), "+")
	return id, nil
}

// split cuts a text into its parts.
func split(text string) (pieces []string) {
	start := 0
	for i := 0; i < len(text); i++ {
		inHeader := strings.HasPrefix(text[start:], "header:")
		switch {
		case text[i] == '\\' && !inHeader:
			i++
		case text[i] == '+' && (!inHeader || endsHeader(text[i+1:])):
			pieces = append(pieces, text[start:i])
			start = i + 1
		}
	}
	return append(pieces, text[start:])
}

// endsHeader reports whether a text begins with a part that ends a header's name. The word before a
// colon may be in any case, so that a mistake there gets a message.
//
// Only the parts of release 0.3.0 end a name. A newer word would change the ids of rules that have it in a name.
func endsHeader(text string) bool {
	text, _, _ = strings.Cut(text, "+")
	word, _, colon := strings.Cut(text, ":")
	if colon {
		word = strings.ToLower(word)
	}
	k, isKnown := kindOf(word)
	return isKnown && k <= KindCloudEvents && k.hasName() == colon
}

func parsePart(text string) (p part, err error) {
	word, name, colon := strings.Cut(text, ":")
	k, isKnown := kindOf(word)
	switch {
	case text != strings.Trim(text, quotes) && !isKnown:
		return p, &fault{"has quotes", "leave them out"}
	case !isKnown && !colon && isFieldName(text):
		return p, &fault{"does not say where the id is", "write json:" + text + " for a field of the value, or header:" + text + " for a header; otherwise " + choices}
	case !isKnown:
		return p, &fault{"does not say what makes a record unique", choices}
	}
	p = part{kind: k, text: text}
	switch {
	case !p.kind.hasName() && colon:
		return p, &fault{"has a name after " + word, word + " takes none; a field of the value is json:PATH, and the record key is record-key"}
	case !p.kind.hasName():
	case name == "":
		return p, &fault{"does not say what makes a record unique", "use " + k.Form() + ", such as " + k.Example()}
	case p.kind == KindHeader:
		p.header = name
		err = checkHeader(name)
	default:
		p.path, err = parsePath(p.kind, name)
		p.text = word + ":" + p.path.String()
	}
	return p, err
}

// isFieldName reports whether a text looks like the name or the path of a field.
func isFieldName(text string) bool {
	isOdd := func(c rune) bool {
		return !unicode.IsLetter(c) && !unicode.IsDigit(c) && !strings.ContainsRune("_-.", c)
	}
	if text == "" || strings.ContainsFunc(text, isOdd) {
		return false
	}
	_, err := parsePath(KindJSON, text)
	return err == nil
}

// checkHeader refuses only names that are certainly a mistake. Kafka allows any name.
func checkHeader(name string) error {
	switch {
	case name != strings.Trim(name, quotes):
		return &fault{"has quotes", "leave them out"}
	case name[0] == '^', strings.Contains(name, ".*"), strings.HasSuffix(name, ".+"), name[0] == '(' && strings.Contains(name, "|"):
		return &fault{"looks like a regular expression", "write the header's exact name, such as header:idempotency-key"}
	}
	return nil
}

// otherWords are other words that people write for a kind.
var otherWords = map[string]Kind{
	"headers": KindHeader, "recordkey": KindRecordKey, "record_key": KindRecordKey, "record.key": KindRecordKey,
	"jsonpath": KindJSON, "value": KindJSON, "field": KindJSON, "proto": KindProtobuf, "pb": KindProtobuf,
	"cloudevent": KindCloudEvents, "cloud-events": KindCloudEvents,
}

// tidy returns what a faulty text probably means. The result is only shown, never used.
func tidy(text string) string {
	pieces := strings.FieldsFunc(strings.Trim(text, quotes), func(c rune) bool { return c == '+' || c == ',' })
	word := ""
	for i, piece := range pieces {
		piece = strings.Trim(piece, quotes+" \t")
		first, name, named := strings.Cut(strings.Replace(piece, "=", ":", 1), ":")
		first = strings.ToLower(first)
		if other, ok := otherWords[first]; ok && other.hasName() == named {
			first = other.String()
		}
		switch _, isKnown := kindOf(first); {
		case isKnown:
			word = first
		case strings.HasPrefix(piece, "$."):
			word, name, named = "json", piece, true
		case i > 0 && !named: // json:a+b
			name, named = piece, true
		default:
			return text
		}
		name = strings.Trim(name, quotes+" \t")
		if word != "header" {
			name = tidyPath(name)
		}
		pieces[i] = word
		if named {
			pieces[i] += ":" + name
		}
	}
	return strings.Join(timestampFirst(pieces), "+")
}

// timestampFirst moves the part timestamp to the front, where it can't be mistaken for the end of a header's name.
func timestampFirst(parts []string) []string {
	others := slices.DeleteFunc(slices.Clone(parts), isTimestamp)
	if len(others) == len(parts) {
		return parts
	}
	return slices.Insert(others, 0, KindTimestamp.String())
}

func isTimestamp(word string) bool { return strings.EqualFold(word, KindTimestamp.String()) }
