package idtext

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/printable"
)

// Set has the ids that a user has typed, and recognises their records. It is not safe for concurrent use.
type Set struct {
	Typed []string // each once

	reader    *Reader
	isLenient bool
	isTyped   map[string]bool
	similar   map[string][]Spelling // by the folded form of each typed id
}

// NewSet returns an error if no record can have one of the ids.
func NewSet(typed []string, id *identity.Identity, topic string, registry *identity.Registry) (*Set, error) {
	reader, err := NewReader(id.Parts(), topic, registry)
	if err != nil {
		return nil, err
	}
	names := reader.Names()
	if len(names) == 0 {
		return nil, fmt.Errorf("--id: the identity %s is the whole message; name a header or a field with --by", id)
	}
	s := &Set{reader: reader, isTyped: make(map[string]bool), similar: make(map[string][]Spelling)}
	for _, one := range typed {
		if strings.Count(one, "+") < len(names)-1 {
			return nil, fmt.Errorf("--id %q: an id has %d parts; join their values by +, in this order: %s", one, len(names), printable.Text(strings.Join(names, ", ")))
		}
		s.add(one)
	}
	return s, nil
}

func (s *Set) add(id string) {
	if !s.isTyped[id] {
		s.isTyped[id] = true
		s.similar[fold(id)] = nil
		s.Typed = append(s.Typed, id)
	}
}

// Loosen adds the Lines of each id. It also makes the set accept an id that has quotes or spaces around it, as in a header
// that holds JSON. To a rule, these are other ids. So it is only for a command that writes nothing.
func (s *Set) Loosen() {
	s.isLenient = true
	for _, typed := range s.Typed {
		for _, line := range Lines(typed) {
			s.add(line)
		}
	}
}

// Match says which of the ids a record has.
type Match struct {
	HasID bool   // any id
	Typed string // empty if its id is not in the set
	Exact string // the same id, in a form that neither a terminal nor a flag changes
	// Padded is the id with its quotes or spaces, if it has matched only without them.
	Padded string
}

// Match reads a record's id, and looks for it in the set.
func (s *Set) Match(ctx context.Context, record *identity.Record) (Match, error) {
	values, err := s.reader.read(ctx, record)
	if len(values) == 0 {
		return Match{}, err
	}
	s.noteSimilar()
	m := s.lookUp(values)
	if m.Typed == "" && !slices.Equal(values, s.reader.readable) {
		m = s.lookUp(s.reader.readable)
	}
	return m, nil
}

func (s *Set) lookUp(values []string) Match {
	spellings := []func(string) string{asText, asExact, asUUID, asUpperUUID}
	isUsual := !slices.ContainsFunc(values, isUnusual)
	if isUsual { // all spellings are the same
		spellings = spellings[:1]
	}
	for _, spell := range spellings {
		if text := join(values, spell); s.isTyped[text] {
			return Match{HasID: true, Typed: text, Exact: join(values, asExact)}
		}
	}
	if s.isLenient && !isUsual {
		if text := join(values, input.Unquote); s.isTyped[text] {
			return Match{HasID: true, Typed: text, Exact: join(values, asExact), Padded: join(values, asText)}
		}
	}
	return Match{HasID: true}
}

func isUnusual(value string) bool {
	return strings.ContainsFunc(value, func(c rune) bool { return c <= ' ' || c > '~' || c == '"' || c == '\'' })
}

func asExact(value string) string {
	if isUnusual(value) && (printable.Text(value) != value || input.Trim(input.Unquote(value)) != value) {
		return asBase64(value)
	}
	return asText(value)
}

// asUUID writes 16 bytes that are not text as a UUID.
func asUUID(value string) string { return formatUUID("%x-%x-%x-%x-%x", value) }

func asUpperUUID(value string) string { return formatUUID("%X-%X-%X-%X-%X", value) }

func formatUUID(format, value string) string {
	if text := asText(value); len(value) != 16 || text == value {
		return text
	}
	return fmt.Sprintf(format, value[:4], value[4:6], value[6:8], value[8:10], value[10:])
}
