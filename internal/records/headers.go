package records

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/oncegate/oncegate/internal/match"
)

// header is a header of a record. Its fields refer to the record.
type header struct{ name, value []byte }

// text returns the name without a copy. It is valid as long as the record is.
func (h *header) text() string { return unsafe.String(unsafe.SliceData(h.name), len(h.name)) }

// fields reads byte strings that have their length before them.
type fields []byte

// next returns nil for null. ok is false if the field can't be read.
func (f *fields) next() (field []byte, ok bool) {
	rest := *f
	length, n := binary.Varint(rest)
	if n <= 0 || length > int64(len(rest)-n) {
		return nil, false
	}
	end := n + int(max(0, length))
	if *f = rest[end:]; length < 0 {
		return nil, true
	}
	return rest[n:end], true
}

// headersAt returns where the headers begin in the content, or −1 if it can't be read.
func (r *record) headersAt() int {
	rest := fields(r.content)
	for range 2 { // key and value
		if _, ok := rest.next(); !ok {
			return -1
		}
	}
	return len(r.content) - len(rest)
}

// isTombstone reports whether the record's value is null. An empty value is a value.
func (r *record) isTombstone() bool {
	rest := fields(r.content)
	rest.next()
	value, ok := rest.next()
	return ok && value == nil
}

// eachHeader calls f for each header. It reports whether all of them could be read.
func (r *record) eachHeader(f func(header)) bool {
	at := r.headersAt()
	if at < 0 {
		return false
	}
	count, n := binary.Varint(r.content[at:])
	if n <= 0 {
		return false
	}
	for rest := fields(r.content[at+n:]); count > 0; count-- {
		name, hasName := rest.next()
		value, hasValue := rest.next()
		if !hasName || !hasValue {
			return false
		}
		f(header{name, value})
	}
	return true
}

// header returns the value of the last header with this name, nil if there is none.
func (r *record) header(name string) (value []byte) {
	if !r.eachHeader(func(h header) {
		if string(h.name) == name {
			value = h.value
		}
	}) {
		return nil
	}
	return value
}

// deliveries appends the headers that mark a new delivery to buf. They are sorted by name, since
// some programs keep headers in a map.
func (r *record) deliveries(buf []header, id *Identity) []header {
	r.eachHeader(func(h header) {
		if id.Deliveries.Has(h.text()) && !id.isOwn(&h) {
			buf = append(buf, h)
		}
	})
	slices.SortStableFunc(buf, func(a, b header) int { return bytes.Compare(a.name, b.name) })
	return buf
}

// isOwn reports whether h is a header that holds the id, or a part of it.
func (id *Identity) isOwn(h *header) bool {
	if parts := id.parsed(); parts != nil {
		return parts.ReadsHeader(h.text())
	}
	return id.By == ByHeader && string(h.name) == id.Header
}

// Counter is a header that looks like a retry counter, but is no part of its record's key.
type Counter struct {
	Record int // index in the batch
	Header string
}

// Counters returns the first such header of each record that has one.
func (b *Batch) Counters(id *Identity) (all []Counter) {
	var harmless [16]string // by position; the records of a batch mostly have the same headers
	name := ""
	for i := range b.records {
		at, found := 0, false
		b.records[i].eachHeader(func(h header) {
			known, text := &harmless[at%len(harmless)], h.text()
			switch at++; {
			case found || *known == text:
			case text == name || match.LooksLikeCounter(text) && !id.isOwn(&h) && !id.Deliveries.Has(text):
				if text != name {
					name = string(h.name)
				}
				all, found = append(all, Counter{i, name}), true
			default:
				*known = text
			}
		})
	}
	return all
}
