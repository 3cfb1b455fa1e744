package identity

import (
	"encoding/binary"
	"math"
)

// A field's names and symbols come from the schema, so its id can be longer than its bytes. The id
// may be maxGrowth times as long, plus spareBytes.
const (
	maxGrowth  = 64
	spareBytes = 4096
)

// avroField appends the value that the walker has found for a path.
//
// The bytes don't depend on anything that may change when a schema evolves: a number's width,
// string or bytes, the order of fields, symbols and branches, or a union around the value. A field
// that the writer's schema lacks counts as missing, because its default would give all those
// records the same id.
func (r *Reader) avroField(index int) Why {
	w := &r.avro
	v := w.found[index]
	switch {
	case w.twice&(1<<index) != 0:
		return Ambiguous
	case v.of == nil:
		return Missing
	default:
		return r.avroWhole(v)
	}
}

func (r *Reader) avroWhole(v avroValue) Why {
	if len(v.b) > MaxField {
		return TooLarge
	}
	w := &r.avro
	w.start(v.b)
	r.members.all = r.members.all[:0]
	limit := len(r.out) + min(len(v.b)*maxGrowth+spareBytes, 8*MaxField)
	empty := r.avroValue(v.of, MaxDepth-MaxFieldDepth, limit)
	if empty && w.why == Found {
		return Empty
	}
	return w.why
}

// avroValue appends the next value, and reports whether it is null or empty. The id must not grow
// beyond limit.
func (r *Reader) avroValue(t *avroType, depth, limit int) (empty bool) {
	w := &r.avro
	if len(r.out) > limit {
		w.fail(TooLarge)
	}
	if !w.enter(t, depth) {
		return true
	}
	first, start := len(r.members.all), len(r.out)
	switch t.kind {
	case avroUnion:
		i := w.index(len(t.branches))
		if i < 0 {
			return true
		}
		if t.alike[i] {
			r.out = appendSized(r.out, tagBranch, t.branches[i].name)
		}
		return r.avroValue(t.branches[i], depth, limit)
	case avroArray:
		r.out = append(r.out, tagArray)
		w.each(func(int) { r.avroValue(t.item, depth+1, limit) })
	case avroMap:
		r.out = append(r.out, tagObject)
		w.each(func(int) {
			m := member{start: len(r.out)}
			r.out = appendSized(r.out, tagText, w.bytes())
			r.avroMember(m, t.item, false, depth, limit)
		})
	case avroRecord:
		r.out = append(r.out, tagObject)
		for i := 0; i < len(t.fields) && w.why == Found; i++ {
			m, f := member{start: len(r.out)}, &t.fields[i]
			r.out = appendSized(r.out, tagText, f.name)
			r.avroMember(m, f.of, f.optional, depth, limit)
		}
	default:
		return r.avroScalar(t)
	}
	r.members.sort(r.out, first)
	r.out = append(r.out, tagEnd)
	return len(r.out) == start+2
}

// avroMember appends the value after a member's name. It removes an optional field that is null, so
// that a schema can gain such fields.
func (r *Reader) avroMember(m member, t *avroType, optional bool, depth, limit int) {
	m.value = len(r.out)
	r.avroValue(t, depth+1, limit)
	m.end = len(r.out)
	if optional && m.end == m.value+1 && r.out[m.value] == tagNull {
		r.out = r.out[:m.start]
		return
	}
	r.members.all = append(r.members.all, m)
}

func (r *Reader) avroScalar(t *avroType) (empty bool) {
	n, b := r.avro.scalar(t)
	switch {
	case r.avro.why != Found:
	case t.kind == avroNull:
		r.out = append(r.out, tagNull)
		return true
	case t.kind == avroBoolean:
		r.out = append(r.out, [...]byte{tagFalse, tagTrue}[b[0]])
	case t.kind == avroFloat:
		r.out = appendFloat(r.out, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))))
	case t.kind == avroDouble:
		r.out = appendFloat(r.out, math.Float64frombits(binary.LittleEndian.Uint64(b)))
	case t.kind == avroInt, t.kind == avroLong:
		if t.unit != 0 {
			r.out = append(r.out, tagUnit, t.unit)
		}
		r.out = binary.AppendVarint(append(r.out, tagInteger), n)
	case t.kind == avroEnum:
		r.out = appendSized(r.out, tagText, t.symbols[n])
	case t.decimal && r.readsMeaning() && 0 < len(b) && len(b) <= maxExactDecimal:
		r.out = appendExactDecimal(r.out, b, t.scale)
	case t.decimal:
		for len(b) > 1 && (b[0] == 0 && b[1] < 0x80 || b[0] == 0xff && b[1] >= 0x80) { // bytes that only repeat the sign
			b = b[1:]
		}
		r.out = binary.AppendVarint(appendSized(r.out, tagDecimal, b), t.scale)
		return len(b) == 0
	default:
		r.out = appendSized(r.out, tagText, b)
		return len(b) == 0
	}
	return false
}

// appendFloat appends a float. It appends a whole number as an integer, because a schema may turn a
// long into a double. Above 2^53 a double stands for several longs, so it equals none of them.
func appendFloat(to []byte, f float64) []byte {
	if f == math.Trunc(f) && math.Abs(f) < 1<<53 && (f != 0 || !math.Signbit(f)) {
		return binary.AppendVarint(append(to, tagInteger), int64(f))
	}
	return binary.BigEndian.AppendUint64(append(to, tagFloat), math.Float64bits(f))
}

func appendSized[T string | []byte](to []byte, tag byte, b T) []byte {
	return append(binary.AppendUvarint(append(to, tag), uint64(len(b))), b...)
}
