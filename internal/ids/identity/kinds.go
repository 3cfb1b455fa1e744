package identity

import (
	"regexp"
	"slices"
	"strings"
)

// Kind is the kind of a part.
type Kind uint8

// The kinds of parts. A new one comes last, since Simple and endsHeader rely on their order. CONTRIBUTING.md has the steps.
const (
	KindHeader  Kind = iota
	KindKey          // record key and value, if the record key is not empty
	KindContent      // record key and value
	KindRecordKey
	KindJSON
	KindAvro
	KindProtobuf
	KindCloudEvents
	KindTimestamp

	kindCount
)

// Content is the text of KindContent. It is what a rule compares by default.
const Content = "content"

// source says where in a record a kind finds its id.
type source uint8

const (
	inHeader     source = iota + 1
	inRecordKey         // alone
	inContent           // the record key and the whole value
	inField             // of the value, in one format
	inAttributes        // of an event. They are headers, or fields of the value
	inTimestamp
)

// kinds is the only list of the kinds.
var kinds = [kindCount]struct {
	word    string // names it in a rule
	source  source
	name    string // stands for what follows its colon; empty if nothing does
	example string // of such a name
}{
	KindHeader:      {"header", inHeader, "NAME", "idempotency-key"},
	KindKey:         {word: "key", source: inContent},
	KindContent:     {word: "content", source: inContent},
	KindRecordKey:   {word: "record-key", source: inRecordKey},
	KindJSON:        {"json", inField, "PATH", "metadata.id"},
	KindAvro:        {"avro", inField, "PATH", "metadata.id"},
	KindProtobuf:    {"protobuf", inField, "NUMBERS", "2.1"},
	KindCloudEvents: {word: "cloudevents", source: inAttributes},
	KindTimestamp:   {word: "timestamp", source: inTimestamp},
}

// Kinds returns all kinds.
func Kinds() (all []Kind) {
	for k := range kindCount {
		all = append(all, k)
	}
	return all
}

// kindOf returns the kind that a word names.
func kindOf(word string) (_ Kind, isKnown bool) {
	for k := range kindCount {
		if kinds[k].word == word {
			return k, true
		}
	}
	return 0, false
}

// String returns the word that names the kind in a rule.
func (k Kind) String() string { return kinds[k].word }

// hasName reports whether a colon and a name or a path follow the kind's word.
func (k Kind) hasName() bool { return kinds[k].name != "" }

// Form returns a part of this kind as the manual writes it, such as json:PATH.
func (k Kind) Form() string { return k.withName(kinds[k].name) }

// Example returns a part of this kind, such as json:metadata.id.
func (k Kind) Example() string { return k.withName(kinds[k].example) }

func (k Kind) withName(name string) string {
	if !k.hasName() {
		return k.String()
	}
	return k.String() + ":" + name
}

// IsField reports whether the kind names a field of the value.
func (k Kind) IsField() bool { return kinds[k].source == inField }

// IsContent reports whether the kind stands for the record key and the whole value.
func (k Kind) IsContent() bool { return kinds[k].source == inContent }

// formats are the kinds that name a field of the value.
var formats = slices.DeleteFunc(Kinds(), func(k Kind) bool { return !k.IsField() })

// WordPatterns returns two regular expressions: for the words that a colon and a name follow, and for the others.
func WordPatterns() (named, bare string) {
	words := make(map[bool][]string)
	for _, k := range Kinds() {
		words[k.hasName()] = append(words[k.hasName()], regexp.QuoteMeta(k.String()))
	}
	return "(" + strings.Join(words[true], "|") + ")", "(" + strings.Join(words[false], "|") + ")"
}
