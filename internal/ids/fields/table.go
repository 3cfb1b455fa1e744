// Package fields compares records field by field. A [Table] has a row for each record, and a column
// for each header and field. It keeps names and digests, but no content.
package fields

import (
	"bytes"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// Table holds what is known about some records. The zero value is an empty table.
type Table struct {
	Deliveries match.Deliveries // these headers are not columns, but part of each row's Scope
	Ignored    []*Column        // Compare treats another value in these like another time
	// Census says which fields may be named. A table of a few messages needs one: the keys of a map look common there,
	// since a message and its repeats all have them.
	Census *Census

	Rows    []Row
	Columns []*Column
	Memory  int64 // the approximate number of bytes in use

	reader  identity.Reader
	byPart  map[string]*Column
	omitted map[identity.Omission]int // in how many rows
	common  map[string]bool           // see isCommon; nil after a change
	names   map[string]string         // see NameOf; likewise
}

// Row is a record.
type Row struct {
	Content uint64 // a digest of record key and value
	// Scope separates records that are never repeats of each other: new deliveries, and tombstones.
	Scope     uint64
	Tombstone bool

	cells         []Cell // sorted
	meaning       uint64 // of record key and value; see identity.Meaning
	rest          uint64 // a digest of all in these that no cell has
	restOfHeaders uint64 // likewise
	headers       uint64 // a digest of all headers, whatever their order
}

// Cell is a column's number in 16 bits, and then the digest of its value.
type Cell uint64

func (c Cell) column() int { return int(c >> 48) }

// Get returns the row's cell in a column.
func (r *Row) Get(c *Column) (Cell, bool) {
	i, _ := slices.BinarySearch(r.cells, Cell(c.Number)<<48)
	if i < len(r.cells) && r.cells[i].column() == c.Number {
		return r.cells[i], true
	}
	return 0, false
}

// Column is a part that some records have, such as json:order.id.
type Column struct {
	Number  int
	Part    string
	Kind    identity.Kind
	Rows    int // how many rows have it
	Keys    int // how many of its values equal the record key
	Longest int // the bytes of its longest value
	// These describe whole numbers, and the numbers in codes such as A-1041.
	Numbers  int
	Min, Max float64

	texts   uint64 // the sum of the digests of its values, whatever their format
	last    float64
	rises   int
	distant int // numbers that look like times, but are not close to their record's timestamp
	ahead   int // times that are well after their record's timestamp
	shapes  [shapeCount]int

	namesTrace, namesTime, namesID bool

	unset []Cell
}

// IsUnset reports whether a cell of the column holds an id that was never set.
func (c *Column) IsUnset(cell Cell) bool { return slices.Contains(c.unset, cell) }

const (
	maxColumns = 1 << 16
	maxUnset   = 16 // JSON can write 0 in endless ways
	// The approximate memory of a row and of a column, without cells and name. rowBytes includes what
	// the table's user keeps for the row.
	rowBytes    = 256
	columnBytes = 256
)

// Column returns the column of a part, or nil.
func (t *Table) Column(part string) *Column { return t.byPart[part] }

// Add appends a row. parts are the record's candidates. Steady needs to know what they omit.
func (t *Table) Add(record *identity.Record, parts []identity.Candidate, omitted ...identity.Omission) {
	t.common, t.names = nil, nil
	for _, o := range omitted {
		t.omit(o)
	}
	listed := list(parts)
	r := Row{
		Content:       digest(record.Key, record.Value),
		Scope:         t.scopeOf(record),
		Tombstone:     record.Value == nil,
		cells:         make([]Cell, 0, len(parts)),
		meaning:       t.reader.ContentOf(record),
		rest:          restOfContent(record, parts, listed),
		restOfHeaders: t.restOfHeaders(record, listed),
	}
	for _, h := range record.Headers {
		r.headers += digest(h.Name, h.Value)
	}
	for i := range parts {
		p := &parts[i]
		if p.Kind == identity.KindHeader && t.Deliveries.Has(strings.TrimPrefix(p.Part, "header:")) {
			continue
		}
		c := t.columnFor(p)
		if c == nil {
			rest := &r.rest
			if p.Kind == identity.KindHeader {
				rest = &r.restOfHeaders
			}
			*rest += digest([]byte(p.Part), p.Value)
			continue
		}
		c.observe(p, listed[p.Part] == parent, record)
		r.cells = append(r.cells, Cell(c.Number)<<48|Cell(xxhash.Sum64(p.Value)>>16))
		if cell := r.cells[len(r.cells)-1]; p.IsUnset && !c.IsUnset(cell) && len(c.unset) < maxUnset {
			c.unset = append(c.unset, cell)
		}
	}
	slices.Sort(r.cells)
	t.Rows = append(t.Rows, r)
	t.Memory += rowBytes + 8*int64(cap(r.cells))
}

func (t *Table) omit(o identity.Omission) {
	if t.omitted == nil {
		t.omitted = make(map[identity.Omission]int)
	}
	if len(t.omitted) >= maxColumns {
		o = identity.Omission{IsPartial: true}
	}
	if t.omitted[o] == 0 {
		t.Memory += columnBytes + int64(len(o.Part))
	}
	t.omitted[o]++
}

// columnFor finds or makes the column of a part. It returns nil if there are too many.
func (t *Table) columnFor(p *identity.Candidate) *Column {
	c := t.byPart[p.Part]
	if c != nil || len(t.Columns) == maxColumns {
		return c
	}
	if t.byPart == nil {
		t.byPart = make(map[string]*Column)
	}
	c = &Column{Number: len(t.Columns), Part: p.Part, Kind: p.Kind}
	c.readName()
	t.Columns = append(t.Columns, c)
	t.byPart[p.Part] = c
	t.Memory += columnBytes + int64(len(p.Part))
	return c
}

func (c *Column) observe(p *identity.Candidate, hasFields bool, record *identity.Record) {
	typ, text := scalarOf(p)
	shape := shapeOf(typ, text, record.Timestamp)
	if hasFields {
		shape = Message
	}
	c.Rows++
	c.Longest = max(c.Longest, len(text))
	c.texts += xxhash.Sum64(text)
	c.shapes[shape]++
	if shape == Time && isDistant(text, record.Timestamp) {
		c.distant++
	}
	if shape == Time && isAhead(text, record.Timestamp) {
		c.ahead++
	}
	if len(text) > 0 && bytes.Equal(text, record.Key) {
		c.Keys++
	}
	if shape != Integer && shape != Code {
		return
	}
	n, ok := numberIn(text)
	if !ok {
		return
	}
	c.Numbers++
	if c.Numbers == 1 {
		c.Min, c.Max = n, n
	} else if n > c.last {
		c.rises++
	}
	c.Min = min(c.Min, n)
	c.Max = max(c.Max, n)
	c.last = n
}

// scopeOf returns a digest of what a rule adds to every id.
func (t *Table) scopeOf(r *identity.Record) uint64 {
	var fields [][]byte
	if r.Value == nil {
		fields = append(fields, append([]byte{}, r.Key...))
	}
	signs := slices.DeleteFunc(slices.Clone(r.Headers), func(h identity.Header) bool { return !t.Deliveries.Has(string(h.Name)) })
	slices.SortStableFunc(signs, func(a, b identity.Header) int { return bytes.Compare(a.Name, b.Name) })
	for _, h := range signs {
		fields = append(fields, h.Name, append([]byte{}, h.Value...))
	}
	return digest(fields...)
}

// digest returns a digest of a list. Null differs from empty.
func digest(fields ...[]byte) (sum uint64) {
	for _, f := range fields {
		sum = (sum + 1) * 0x9e3779b97f4a7c15
		if f != nil {
			sum ^= xxhash.Sum64(f)
		}
	}
	return sum
}
