package identity

import (
	"encoding/binary"
	"math"
)

// A value may hold at most itemsPerByte items for each of its bytes, plus spareItems. Null takes no
// bytes, so a tiny value can claim an array of billions.
const (
	itemsPerByte = 8
	spareItems   = 256
)

// avroWalker checks a value against the schema that it was written with, and finds several paths in
// the same pass. Its first error is sticky: after it, everything reads as zero.
type avroWalker struct {
	b     []byte // the rest
	why   Why
	items int // how many more items are allowed
	paths []path
	found [MaxParts]avroValue
	twice set

	schemaID  schemaID // of the last record
	schema    *avroType
	unknown   int
	knownOnly bool // don't ask the registry for new schemas
}

type avroValue struct {
	of *avroType
	b  []byte
}

// scan reads a whole value.
func (w *avroWalker) scan(schema *avroType, value []byte, paths []path) Why {
	w.start(value)
	w.paths, w.twice = paths, 0
	clear(w.found[:len(paths)])
	w.walk(schema, 0, allOf(paths))
	if len(w.b) > 0 {
		w.fail(Unreadable)
	}
	return w.why
}

func (w *avroWalker) start(b []byte) {
	w.b = b
	w.why = Found
	w.items = len(b)*itemsPerByte + spareItems
}

func (w *avroWalker) fail(why Why) {
	w.b = nil
	if w.why == Found {
		w.why = why
	}
}

// enter counts an item, and reports whether it may be read.
func (w *avroWalker) enter(t *avroType, depth int) bool {
	w.items--
	if w.items < 0 || depth >= MaxDepth && t.kind >= avroRecord && t.kind != avroUnion {
		w.fail(TooLarge)
	}
	return w.why == Found
}

// walk reads one value. on are the paths that lead to it or through it.
func (w *avroWalker) walk(t *avroType, depth int, on set) {
	before, ends := w.b, endingAt(w.paths, on, depth)
	on &^= ends
	if !w.enter(t, depth) {
		return
	}
	switch t.kind {
	case avroUnion:
		i := w.index(len(t.branches))
		if i >= 0 {
			w.walk(t.branches[i], depth, on)
		}
	case avroRecord:
		var seen set
		for i := 0; i < len(t.fields) && w.why == Found; i++ {
			var next set
			for rest := on; rest != 0; rest &= rest - 1 {
				if t.fields[i].isCalled(w.paths[rest.first()][depth].name) {
					next |= 1 << rest.first()
				}
			}
			w.twice |= seen & next
			seen |= next
			w.walk(t.fields[i].of, depth+1, next)
		}
	case avroMap:
		var seen set
		w.each(func(int) {
			next := named(w.paths, on, depth, w.bytes())
			w.twice |= seen & next
			seen |= next
			w.walk(t.item, depth+1, next)
		})
	case avroArray:
		w.each(func(i int) { w.walk(t.item, depth+1, numbered(w.paths, on, depth, i)) })
	default:
		w.scalar(t)
	}
	for ; ends != 0; ends &= ends - 1 {
		w.found[ends.first()] = avroValue{t, before[:len(before)-len(w.b)]}
	}
}

// each calls read for each item of an array or a map. They come in blocks.
func (w *avroWalker) each(read func(index int)) {
	index := 0
	for count := w.long(); count != 0; count = w.long() {
		sized, size := count < 0, int64(0)
		if sized {
			count, size = -count, w.long()
		}
		if count < 0 || count > int64(w.items) {
			w.fail(TooLarge)
		}
		before := len(w.b)
		for ; count > 0 && w.why == Found; count-- {
			read(index)
			index++
		}
		if sized && size != int64(before-len(w.b)) {
			w.fail(Unreadable)
		}
	}
}

// scalar reads a value that holds no others. It returns a number, or bytes.
func (w *avroWalker) scalar(t *avroType) (n int64, b []byte) {
	switch t.kind {
	case avroBoolean:
		b = w.take(1)
		if len(b) == 1 && b[0] > 1 {
			w.fail(Unreadable)
		}
	case avroInt:
		n = w.long()
		if n < math.MinInt32 || n > math.MaxInt32 {
			w.fail(Unreadable)
		}
	case avroLong:
		n = w.long()
	case avroFloat:
		b = w.take(4)
	case avroDouble:
		b = w.take(8)
	case avroString, avroBytes:
		b = w.bytes()
	case avroFixed:
		b = w.take(int64(t.size))
	case avroEnum:
		n = int64(w.index(len(t.symbols)))
	}
	return n, b
}

func (w *avroWalker) long() int64 {
	n, length := binary.Varint(w.b)
	if length <= 0 {
		w.fail(Unreadable)
		return 0
	}
	w.b = w.b[length:]
	return n
}

// index reads a number below limit. It returns −1 after a fault.
func (w *avroWalker) index(limit int) int {
	n := w.long()
	if w.why == Found && n >= 0 && n < int64(limit) {
		return int(n)
	}
	w.fail(Unreadable)
	return -1
}

func (w *avroWalker) bytes() []byte { return w.take(w.long()) }

func (w *avroWalker) take(n int64) (b []byte) {
	if n < 0 || n > int64(len(w.b)) {
		w.fail(Unreadable)
		return nil
	}
	b, w.b = w.b[:n], w.b[n:]
	return b
}
