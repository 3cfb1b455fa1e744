package identity

import (
	"cmp"
	"errors"
	"slices"
	"strings"
)

// Comparison says what must be equal in a repeat. It has the canonical texts of a rule's options, of which at most one is set.
// The zero value compares the record key, the value, and the headers that name a message's kind.
type Comparison struct {
	Compare string // only these parts count
	Ignore  string // all but these parts count
}

// HasKind reports whether the headers that name a message's kind count.
func (c Comparison) HasKind() bool { return c.Compare == "" }

// IsWhole reports whether the value counts as a whole, and not some fields that the user has chosen.
func (c Comparison) IsWhole() bool { return c.Compare == "" || c.Compare == Content }

// Parts returns the parts of compare=, or content. Its error is that of Parse.
func (c Comparison) Parts() (*Identity, error) { return Of(cmp.Or(c.Compare, Content)) }

// String names what is compared, for a sentence.
func (c Comparison) String() string { return cmp.Or(c.Compare, "record key, value or kind") }

// Ignored returns the parts of ignore=.
func (c Comparison) Ignored() []string {
	if ignored, err := Of(c.Ignore); err == nil {
		return ignored.Parts()
	}
	return nil
}

// Ignores reports whether ignore= names a part of the value or the record key, or an object around it.
func (c Comparison) Ignores(part string) bool {
	return slices.ContainsFunc(c.Ignored(), func(ignored string) bool { return strings.HasPrefix(part+".", ignored+".") })
}

// anyHeader is the name of a header in ignore= that stands for all.
const anyHeader = "*"

// ParseIgnored reads the value of ignore=.
func ParseIgnored(text string) (*Identity, error) {
	id, err := Of(text)
	if err != nil {
		return nil, err
	}
	for _, p := range id.parts {
		switch {
		case p.kind != KindJSON && p.kind != KindHeader && p.kind != KindRecordKey:
			return nil, errors.New("it takes only json:PATH, header:NAME, header:* and record-key; for Avro and Protobuf, name the other fields with compare=")
		case p.header != anyHeader && strings.ContainsAny(p.header, "*+"):
			return nil, errors.New("write each header's whole name, as in header:a+header:b, or header:* for all")
		}
	}
	return id, nil
}

// ignoresHeader takes the parts of ignore=. As for all kind headers, the case of the name does not count.
func (id *Identity) ignoresHeader(name []byte) bool {
	return slices.ContainsFunc(id.parts, func(p part) bool {
		return p.kind == KindHeader && (p.header == anyHeader || strings.EqualFold(p.header, string(name)))
	})
}
