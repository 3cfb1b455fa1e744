package identity

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
)

// protobufField appends the field that the numbers lead to.
//
// Without the schema, a field that occurs several times may be a list, or a single field whose last
// value counts. All its values are used, because two lists may have the same end. For the same
// reason a message is compared by its bytes: it may be a string.
func (r *Reader) protobufField(rec *Record, p path) Why {
	message, ok := protobufMessage(rec)
	if !ok {
		return Unreadable
	}
	return r.protobufValues(message, p, len(r.out))
}

// protobufValues appends the values of a field. The result is that of the last one.
func (r *Reader) protobufValues(message []byte, p path, start int) Why {
	why := Missing
	for len(message) > 0 {
		f, rest, ok := nextField(message)
		if !ok {
			return Unreadable
		}
		message = rest
		switch {
		case int(f.number) != p[0].number:
		case len(p) > 1 && f.nests():
			inner := r.protobufValues(f.bytes, p[1:], start)
			switch inner {
			case Unreadable, TooLarge:
				return inner
			case Found, Empty:
				why = inner
			}
		case len(p) > 1: // a decoder skips a field of the wrong type
		case len(r.out)-start+len(f.bytes) > MaxField:
			return TooLarge
		default:
			why = r.protobufValue(&f)
		}
	}
	return why
}

// protobufValue appends one value. A zero counts as a value, because a producer that sends it has
// set the field. But see Unset.
func (r *Reader) protobufValue(f *protobufField) Why {
	if f.nests() {
		r.out = appendSized(r.out, byte(f.kind), f.bytes)
		return present(f.bytes)
	}
	r.out = binary.AppendUvarint(append(r.out, byte(f.kind)), f.scalar)
	return Found
}

type protobufField struct {
	number protowire.Number
	kind   protowire.Type
	scalar uint64
	bytes  []byte
}

// nests reports whether the field may hold other fields.
func (f *protobufField) nests() bool {
	return f.kind == protowire.BytesType || f.kind == protowire.StartGroupType
}

func nextField(b []byte) (f protobufField, rest []byte, ok bool) {
	var n int
	f.number, f.kind, n = protowire.ConsumeTag(b)
	if n < 0 || f.number > protowire.MaxValidNumber {
		return f, nil, false
	}
	b = b[n:]
	switch f.kind {
	case protowire.VarintType:
		f.scalar, n = protowire.ConsumeVarint(b)
	case protowire.Fixed64Type:
		f.scalar, n = protowire.ConsumeFixed64(b)
	case protowire.Fixed32Type:
		var small uint32
		small, n = protowire.ConsumeFixed32(b)
		f.scalar = uint64(small)
	case protowire.BytesType:
		f.bytes, n = protowire.ConsumeBytes(b)
	case protowire.StartGroupType:
		f.bytes, n = protowire.ConsumeGroup(f.number, b)
	default:
		n = -1
	}
	if n < 0 {
		return f, nil, false
	}
	return f, b[n:], true
}
