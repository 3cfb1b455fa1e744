package idtext

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// A Set compares the ids of records with typed ones. Where there is no record, only the digest of an id, a typed id must be
// turned back into bytes.

// maxMeanings limits the work for an id with many parts.
const maxMeanings = 256

var errTooManyMeanings = errors.New("the id can be read in too many ways")

// Meanings returns what identity.Reader.Read may have given for a record whose id is typed like this.
func Meanings(typed string, id *identity.Identity) ([][]byte, error) {
	if id.HasContent() {
		return nil, fmt.Errorf("the identity %s is the whole message", id)
	}
	reader, err := NewReader(id.Parts(), "", nil)
	if err != nil {
		return nil, err
	}
	if names := reader.Names(); strings.Count(typed, "+") < len(names)-1 {
		return nil, fmt.Errorf("an id has %d parts; join their values by +, in this order: %s", len(names), strings.Join(names, ", "))
	}
	var m meanings
	m.add(id.Kinds(), typed, nil, nil)
	if m.steps > maxMeanings {
		return nil, errTooManyMeanings
	}
	return m.all, nil
}

type meanings struct {
	all   [][]byte
	steps int
}

// add adds the ids that begin with before, and whose other parts are typed as rest. source is that of an event whose id comes next.
func (m *meanings) add(kinds []identity.Kind, rest string, before, source []byte) {
	m.steps++
	kind := kinds[0]
	isSource := kind == identity.KindCloudEvents && source == nil
	if len(kinds) == 1 && !isSource {
		for _, value := range encodings(kind, rest) {
			m.all = append(m.all, identity.AppendPart(slices.Clone(before), slices.Concat(source, value)))
			m.steps++
		}
		return
	}
	for i := 0; i < len(rest) && m.steps <= maxMeanings; i++ {
		if rest[i] != '+' { // a value may have a + itself, so each one may end it
			continue
		}
		for _, value := range encodings(kind, rest[:i]) {
			if isSource {
				m.add(kinds, rest[i+1:], before, value)
			} else {
				m.add(kinds[1:], rest[i+1:], identity.AppendPart(slices.Clone(before), slices.Concat(source, value)), nil)
			}
		}
	}
}

// encodings undoes the spellings that Set.lookUp accepts for one value.
func encodings(kind identity.Kind, text string) [][]byte {
	if rest, isBase64 := strings.CutPrefix(text, base64Prefix); isBase64 {
		if value, err := base64.StdEncoding.DecodeString(rest); err == nil {
			return append(identity.Encodings(kind, string(value)), value) // a field that is no string or number stays encoded
		}
	}
	all := identity.Encodings(kind, text)
	if value, err := hex.DecodeString(strings.ReplaceAll(text, "-", "")); err == nil && strings.EqualFold(asUUID(string(value)), text) {
		all = append(all, identity.Encodings(kind, string(value))...)
	}
	return all
}
