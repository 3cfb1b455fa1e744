package identity

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// This file turns the bytes of a field back into a text for people. It starts from the id, and not from the record, so
// equal ids have the same text.

// Show takes what Read has returned for one part that IsField. A string or bytes come back as they are, and everything
// else as in JSON.
func Show(kind Kind, id []byte) string {
	if kind == KindProtobuf {
		return showProtobuf(id[4:], true)
	}
	s := shower{rest: id[4:], isJSON: kind == KindJSON}
	return s.value(false)
}

// ShowID is like Show for a part of an id. It does not guess that a Protobuf field has a fraction or further fields.
func ShowID(kind Kind, id []byte) string {
	if kind == KindProtobuf {
		return showProtobuf(id[4:], false)
	}
	return Show(kind, id)
}

// ShowValue is like Show for a whole value in Avro or Protobuf. If that can't be read, it comes back as it is.
func (r *Reader) ShowValue(ctx context.Context, kind Kind, rec *Record) (string, error) {
	if kind == KindProtobuf {
		if message, ok := protobufMessage(rec); ok && isMessage(message) {
			return showMessage(message, 0), nil
		}
		return string(rec.Value), nil
	}
	r.out = r.out[:0]
	r.open()
	why, err := r.awaitScanAvro(ctx, rec, []path{nil})
	if err != nil || why != Found || r.avroField(0) != Found {
		return string(rec.Value), err
	}
	return Show(KindAvro, r.out), nil
}

// shower reads what jsonValue or avroValue has written, so it checks no lengths.
type shower struct {
	rest   []byte
	isJSON bool
}

func (s *shower) value(isInner bool) string {
	switch tag := s.take(1)[0]; tag {
	case tagText:
		if isInner {
			return strconv.Quote(string(s.sized()))
		}
		return string(s.sized())
	case tagNumber:
		text := s.take(slices.Index(s.rest, tagEnd) + 1)
		return string(text[:len(text)-1])
	case tagInteger:
		return strconv.FormatInt(s.varint(), 10)
	case tagFloat:
		return showFloat(math.Float64frombits(binary.BigEndian.Uint64(s.take(8))))
	case tagDecimal:
		unscaled := s.sized()
		return showDecimal(unscaled, s.varint())
	case tagUnit:
		s.take(1)
		return s.value(isInner)
	case tagBranch:
		s.sized()
		return s.value(isInner)
	case tagTrue, tagFalse:
		return strconv.FormatBool(tag == tagTrue)
	case tagArray:
		return "[" + strings.Join(s.items(false), ",") + "]"
	case tagObject:
		members := s.items(true)
		slices.Sort(members) // an id has short names first
		return "{" + strings.Join(members, ",") + "}"
	}
	return "null"
}

func (s *shower) items(haveNames bool) (all []string) {
	for s.rest[0] != tagEnd {
		text := s.value(true)
		if haveNames {
			text += ":" + s.value(true)
		}
		all = append(all, text)
	}
	s.take(1)
	return all
}

func (s *shower) take(n int) (b []byte) {
	b, s.rest = s.rest[:n], s.rest[n:]
	return b
}

func (s *shower) sized() []byte {
	if s.isJSON {
		return s.take(int(binary.BigEndian.Uint32(s.take(4))))
	}
	return s.take(int(s.uvarint()))
}

func (s *shower) uvarint() uint64 {
	n, size := binary.Uvarint(s.rest)
	s.take(size)
	return n
}

func (s *shower) varint() int64 {
	n, size := binary.Varint(s.rest)
	s.take(size)
	return n
}

// showFloat writes a number with as few digits as name it. An id does not tell whether it had 32 bits. But nobody has
// written 98.76000213623047, which is 98.76 in 32 bits.
func showFloat(f float64) string {
	const maxWrittenPlaces = 6
	format := byte('g')
	if isEverydayNumber(f) {
		format = 'f'
	}
	text := strconv.FormatFloat(f, format, -1, 64)
	if _, places, _ := strings.Cut(text, "."); len(places) > maxWrittenPlaces && float64(float32(f)) == f {
		return strconv.FormatFloat(f, format, -1, 32)
	}
	return text
}

func isEverydayNumber(f float64) bool { return 1e-9 <= math.Abs(f) && math.Abs(f) < 1e15 }

// showDecimal writes an Avro decimal with all places of its scale.
func showDecimal(unscaled []byte, scale int64) string {
	const maxPlaces = 100 // a schema can name any scale
	if len(unscaled) == 0 || len(unscaled) > maxExactDecimal {
		return fmt.Sprintf("(0x%x with the scale %d)", unscaled, scale)
	}
	n := fromTwosComplement(unscaled)
	switch {
	case scale == 0:
		return n.String()
	case scale < 0 || scale > maxPlaces:
		return fmt.Sprintf("%de%d", n, -scale)
	}
	digits := fmt.Sprintf("%.*d", int(scale)+1, n)
	point := len(digits) - int(scale)
	return digits[:point] + "." + digits[point:]
}
