package fields

import (
	"bytes"
	"context"
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// This file says what a part may be called on a page, or in a log. A field's name is content if it is the key of a map.

// Content stands for a part of the record key or the value that has no name.
const Content = "content"

// isField reports whether a part is a path in the value.
func isField(part string) bool { return strings.Contains(part, ":") && !isHeader(part) }

func isHeader(part string) bool { return strings.HasPrefix(part, "header:") }

// steps yields each object around a field, from the top, and then the field. Each comes with its own name.
func steps(part string) iter.Seq2[string, string] {
	return func(yield func(path, name string) bool) {
		begin := strings.IndexByte(part, ':') + 1
		for i := begin; i < len(part); i++ {
			switch part[i] {
			case '\\':
				i++
			case '.':
				if !yield(part[:i], part[begin:i]) {
					return
				}
				begin = i + 1
			}
		}
		yield(part, part[begin:])
	}
}

// plainName matches the names that programmers give, and few of those that their users have.
var plainName = regexp.MustCompile(`^[@$]?[\pL_-]{1,40}(\d[\pL_-]{0,40})?$`)

// address matches a mail address. It is content even if all messages have it.
var address = regexp.MustCompile(`.@`)

// nameOf returns a part, or its parent if it is a rare field. A flag or a counter is rare, too, but it is what a user
// looks for. So a plain name is given if it is at the top, or speaks of retries.
func nameOf(part string, isCommon func(path string) bool) string {
	if !isField(part) || strings.HasPrefix(part, "protobuf:") { // its names are numbers from a schema
		return part
	}
	parent := Content
	for path, name := range steps(part) {
		mayBeRare := parent == Content || match.LooksLikeCounter(name)
		if address.MatchString(name) || !isCommon(path) && !(mayBeRare && plainName.MatchString(name)) {
			break
		}
		parent = path
	}
	return parent
}

// Census knows which fields the stored messages of a topic usually have. It keeps only digests. The zero value knows none.
type Census struct {
	messages map[uint64]bool
	paths    map[uint32]uint8 // how many of the messages have each
}

// Limits of a Census.
const (
	censusMessages = 40
	censusPaths    = 2000
	minCommon      = 5 // messages
)

// ofAUser matches addresses, numbers and ids. They are never common, although neighbouring messages may all have one.
var ofAUser = regexp.MustCompile(`.@|\\x|\d.*\d|[-:]\d`)

// isOfABusyUser reports whether a name with digits is rather the key of a map. A busy customer's number is in many records,
// but a field such as sha256 is in most.
func isOfABusyUser(name string, some, all int) bool { return 2*some < all && ofAUser.MatchString(name) }

// IsFull reports whether Add needs no more messages.
func (c *Census) IsFull() bool { return len(c.messages) == censusMessages }

// Add counts a stored message, unless its id was counted before.
func (c *Census) Add(id []byte, o Outline) {
	if c.IsFull() || c.messages[xxhash.Sum64(id)] {
		return
	}
	if c.messages == nil {
		c.messages, c.paths = make(map[uint64]bool), make(map[uint32]uint8)
	}
	c.messages[xxhash.Sum64(id)] = true
	counted := make(map[uint32]bool)
	parts := slices.Clone(o.empty)
	for _, p := range o.pieces {
		parts = append(parts, p.part)
	}
	for _, part := range parts {
		for path, name := range steps(part.Value()) {
			if ofAUser.MatchString(name) {
				break
			}
			key := uint32(xxhash.Sum64String(path))
			if !counted[key] && (c.paths[key] > 0 || len(c.paths) < censusPaths) {
				counted[key] = true
				c.paths[key]++
			}
		}
	}
}

// See is Add for a record. It does nothing for one without an id, or if the Schema Registry fails.
func (c *Census) See(ctx context.Context, reader *identity.Reader, id []byte, r *identity.Record) {
	if len(id) == 0 || c.IsFull() || c.messages[xxhash.Sum64(id)] {
		return
	}
	id = bytes.Clone(id) // it may lie in the reader's buffer
	if outline, err := OutlineOf(ctx, reader, r); err == nil {
		c.Add(id, outline)
	}
}

func (c *Census) isCommon(path string) bool {
	n := int(c.paths[uint32(xxhash.Sum64String(path))])
	return n >= minCommon && 2*n >= len(c.messages)
}

// NameOf returns what a part of the table may be called.
func (t *Table) NameOf(part string) string {
	if name, isKnown := t.names[part]; isKnown {
		return name
	}
	if t.names == nil {
		t.names = make(map[string]string)
	}
	isCommon := t.isCommon
	if t.Census != nil {
		isCommon = t.Census.isCommon
	}
	t.names[part] = nameOf(part, isCommon)
	return t.names[part]
}

// IsRare reports whether few records have a column.
func (t *Table) IsRare(c *Column) bool { return t.areFew(c.Rows) }

func (t *Table) areFew(rows int) bool {
	const oneIn = 20
	return rows < 2 || rows*oneIn < len(t.Rows)
}

// isCommon reports whether a path is a field that is not rare, or leads to one.
func (t *Table) isCommon(path string) bool {
	if t.common == nil {
		t.common = make(map[string]bool)
		add := func(part string, rows int) {
			for path, name := range steps(part) {
				if t.areFew(rows) || isOfABusyUser(name, rows, len(t.Rows)) {
					break
				}
				t.common[path] = true
			}
		}
		for _, c := range t.Columns {
			add(c.Part, c.Rows)
		}
		for o, rows := range t.omitted {
			add(o.Part, rows)
		}
	}
	return t.common[path]
}
