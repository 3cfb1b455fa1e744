// Package suggest finds the id of a topic's messages.
//
// [Read] takes a [Sample] of the newest records. It keeps digests of their headers and fields, and
// no content. [Judge] is a pure function from a sample to [Advice].
//
// A wrong id loses records. So being unique in the sample is not enough: a part must also look like
// an id, and records that share it must look like one message. What is still open is told as a doubt.
package suggest

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/match"
)

// Sample is what is known of some records of a topic.
type Sample struct {
	Topic   string
	Cleanup string        // as in audit.Topic
	Ranges  []audit.Range // what was read
	Offsets int64         // in the whole selection

	deliveries  match.Deliveries
	rows        []row
	columns     []*column
	byPart      map[string]*column
	uncommitted int // records of aborted and open transactions; they have no rows
	opaque      int // values behind a registry's prefix, read without a registry
	memory      int64
}

// row is a record.
type row struct {
	place   audit.Place
	time    int64  // milliseconds; negative if there is none
	cells   []cell // sorted
	content uint64 // of record key and value
	rest    uint64 // of all that no cell has
	// scope tells records that are never repeats of each other: deliveries, and tombstones.
	scope         uint64
	tombstone     bool
	transactional bool
}

// cell is a column's number in 16 bits, and then the digest of its value.
type cell uint64

func (c cell) column() int { return int(c >> 48) }

// get returns the row's cell in a column.
func (r *row) get(c *column) (cell, bool) {
	i, _ := slices.BinarySearch(r.cells, cell(c.number)<<48)
	if i < len(r.cells) && r.cells[i].column() == c.number {
		return r.cells[i], true
	}
	return 0, false
}

// column is a part that some records have, such as json:order.id.
type column struct {
	number int
	part   string
	kind   identity.Kind
	rows   int
	shapes [shapeCount]int
	things int // values such as user-17
	keys   int // values that are the record key
	// Of whole numbers, and of those in codes such as A-1041:
	least, most, last float64
	numbers, rises    int
}

const (
	mostColumns = 1 << 16
	// About so many bytes of memory go into a row and a column, without cells and name. A row's
	// include the tables that Judge makes.
	rowBytes    = 256
	columnBytes = 256
)

// add takes a record, and the parts that give it an id.
func (s *Sample) add(e *audit.Entry, parts []identity.Candidate, transactional bool) {
	r := row{
		place: e.Place(), time: e.Timestamp, cells: make([]cell, 0, len(parts)), content: digest(e.Key, e.Value),
		scope: s.scopeOf(e), tombstone: e.Value == nil, transactional: transactional,
	}
	listed := list(parts)
	r.rest = s.restOf(e, parts, listed)
	for i := range parts {
		p := &parts[i]
		if p.Kind == identity.KindHeader && s.deliveries.Has(strings.TrimPrefix(p.Part, "header:")) {
			continue
		}
		c := s.column(p)
		if c == nil {
			r.rest += digest([]byte(p.Part), p.Value)
			continue
		}
		c.see(p, listed[p.Part] == parent, e.Key)
		r.cells = append(r.cells, cell(c.number)<<48|cell(xxhash.Sum64(p.Value)>>16))
	}
	slices.Sort(r.cells)
	s.rows = append(s.rows, r)
	s.memory += rowBytes + 8*int64(cap(r.cells))
}

// column finds or makes the column of a part. It returns nil if there are too many.
func (s *Sample) column(p *identity.Candidate) *column {
	c := s.byPart[p.Part]
	if c == nil && len(s.columns) < mostColumns {
		c = &column{number: len(s.columns), part: p.Part, kind: p.Kind}
		s.columns, s.byPart[p.Part] = append(s.columns, c), c
		s.memory += columnBytes + int64(len(p.Part))
	}
	return c
}

func (c *column) see(p *identity.Candidate, hasFields bool, recordKey []byte) {
	of, text := scalarOf(p)
	is := shapeOf(of, text)
	if hasFields {
		is = shapeMessage
	}
	c.rows++
	c.shapes[is]++
	c.keys += number(len(text) > 0 && bytes.Equal(text, recordKey))
	c.things += number((is == shapeCode || is == shapeRandom) && namesThing(text))
	if is != shapeInteger && is != shapeCode {
		return
	}
	n, ok := numberIn(text)
	if !ok {
		return
	}
	if c.numbers++; c.numbers == 1 {
		c.least, c.most = n, n
	} else if n > c.last {
		c.rises++
	}
	c.least, c.most, c.last = min(c.least, n), max(c.most, n), n
}

// scopeOf returns a digest of what a rule adds to every id.
func (s *Sample) scopeOf(e *audit.Entry) uint64 {
	var fields [][]byte
	if e.Value == nil {
		fields = append(fields, append([]byte{}, e.Key...))
	}
	marks := slices.DeleteFunc(slices.Clone(e.Headers), func(h audit.Header) bool { return !s.deliveries.Has(h.Key) })
	slices.SortStableFunc(marks, func(a, b audit.Header) int { return cmp.Compare(a.Key, b.Key) })
	for _, h := range marks {
		fields = append(fields, []byte(h.Key), append([]byte{}, h.Value...))
	}
	return digest(fields...)
}

// digest returns a digest of a list. Null differs from empty.
func digest(fields ...[]byte) (sum uint64) {
	for _, f := range fields {
		if sum = (sum + 1) * 0x9e3779b97f4a7c15; f != nil {
			sum ^= xxhash.Sum64(f)
		}
	}
	return sum
}
