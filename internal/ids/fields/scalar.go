package fields

import (
	"encoding/binary"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// valueType is the type of a candidate's value, as far as its format tells.
type valueType uint8

const (
	typeOther   valueType = iota // such as a boolean, or several values
	typeText                     // a string, or bytes
	typeInteger                  // in decimal digits
	typeNumber                   // a number that may have a fraction. Only JSON gives its text
)

// In an id, each field of JSON and Avro begins with one of these. Stored ids depend on them, so they
// don't change.
const (
	tagText    = 's'
	tagNumber  = 'n'
	tagInteger = 'i'
	tagFloat   = 'd'
	tagDecimal = 'm'
	tagUnit    = 'u'
	tagBranch  = 'b'
)

// scalarOf returns a candidate's value, so that one can see what it looks like.
func scalarOf(c *identity.Candidate) (valueType, []byte) {
	v := c.Value[4:] // after its length
	switch c.Kind {
	case identity.KindHeader, identity.KindRecordKey:
		return typeText, v
	case identity.KindJSON:
		switch v[0] {
		case tagText:
			return typeText, v[5:]
		case tagNumber:
			return jsonNumber(v[1 : len(v)-1])
		}
	case identity.KindAvro:
		return avroScalarOf(v)
	case identity.KindProtobuf:
		n, size := binary.Uvarint(v[1:])
		kind, rest := protowire.Type(v[0]), v[1+size:]
		switch {
		case kind == protowire.BytesType && n == uint64(len(rest)):
			return typeText, rest
		case len(rest) > 0:
		case kind == protowire.VarintType:
			return typeInteger, strconv.AppendInt(nil, int64(n), 10)
		default:
			return typeNumber, nil
		}
	}
	return typeOther, nil
}

func jsonNumber(text []byte) (valueType, []byte) {
	for _, c := range text {
		if c == '.' || c == 'e' || c == 'E' {
			return typeNumber, text
		}
	}
	return typeInteger, text
}

func avroScalarOf(v []byte) (valueType, []byte) {
	switch v[0] {
	case tagBranch:
		n, size := binary.Uvarint(v[1:])
		return avroScalarOf(v[1+size+int(n):])
	case tagUnit:
		return avroScalarOf(v[2:])
	case tagText:
		_, size := binary.Uvarint(v[1:])
		return typeText, v[1+size:]
	case tagInteger:
		n, _ := binary.Varint(v[1:])
		return typeInteger, strconv.AppendInt(nil, n, 10)
	case tagFloat, tagDecimal:
		return typeNumber, nil
	}
	return typeOther, nil
}

// Values decodes the result of Reader.Read for an identity of one part, into the form that it has
// in the record. It returns two values for cloudevents, and otherwise one. A field that is neither
// a string nor a whole number stays encoded.
func Values(kind identity.Kind, id []byte) [][]byte {
	if v := id[4:]; kind == identity.KindCloudEvents && v[0] == tagText {
		end := 5 + int(binary.BigEndian.Uint32(v[1:]))
		// The event's id follows its source, in the form of a JSON field.
		return append([][]byte{v[5:end]}, Values(identity.KindJSON, id[end:])...)
	}
	if _, text := scalarOf(&identity.Candidate{Kind: kind, Value: id}); text != nil {
		return [][]byte{text}
	}
	return [][]byte{id[4:]}
}
