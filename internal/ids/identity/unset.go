package identity

import (
	"bytes"
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
)

// Many languages write an id that was never set as the number 0, or as a UUID of zeros. If that counted as an id, all
// messages of such a producer would be taken for repeats of its first one. So it is no id, although a message whose true
// id is 0 loses its protection.
//
// This holds only for the whole id. In an id of several parts, 0 is a value, such as a first attempt.

// Unset returns Zero or ZeroUUID for a text or for bytes that stand for an id that was never set. Otherwise it returns Found.
func Unset(b []byte) Why {
	if len(b) == 0 || b[0] > '0' { // most ids end here, or at their length
		return Found
	}
	const zeros = "\x00\x00\x00\x00\x00\x00\x00\x00"
	switch string(b) { // Spring writes a header as a JSON string
	case "0", `"0"`, zeros[:1], zeros[:2], zeros[:4], zeros:
		return Zero
	case zeroUUID, `"` + zeroUUID + `"`, zeroUUIDDigits, `"` + zeroUUIDDigits + `"`, zeros + zeros:
		return ZeroUUID
	}
	return Found
}

const (
	zeroUUID       = "00000000-0000-0000-0000-000000000000"
	zeroUUIDDigits = "00000000000000000000000000000000"
)

// unsetPart is like Unset for the bytes that Reader.part has appended.
func unsetPart(kind Kind, b []byte) Why {
	switch kind {
	case KindHeader, KindRecordKey:
		return Unset(b)
	case KindJSON:
		return unsetJSON(b)
	case KindCloudEvents:
		if b[0] == tagText { // the source is the same for all events of a producer, so only the event's id counts
			return unsetJSON(b[5+binary.BigEndian.Uint32(b[1:]):])
		}
	case KindAvro:
		return unsetAvro(b)
	case KindProtobuf:
		if protowire.Type(b[0]) == protowire.BytesType {
			if text, rest := cutSized(b[1:]); len(rest) == 0 {
				return Unset(text)
			}
		} else if len(b) == 2 && b[1] == 0 && protowire.Type(b[0]) != protowire.StartGroupType {
			return Zero
		}
	}
	return Found
}

func unsetJSON(b []byte) Why {
	switch b[0] {
	case tagText:
		return Unset(b[5:])
	case tagNumber:
		for _, c := range b[1:] {
			switch c {
			case '-', '0', '.':
			case tagEnd, 'e', 'E':
				return Zero
			default:
				return Found
			}
		}
	}
	return Found
}

func unsetAvro(b []byte) Why {
	switch b[0] {
	case tagBranch:
		_, rest := cutSized(b[1:])
		return unsetAvro(rest)
	case tagUnit:
		return unsetAvro(b[2:])
	case tagText:
		text, _ := cutSized(b[1:])
		return Unset(text)
	case tagInteger:
		if b[1] == 0 {
			return Zero
		}
	case tagDecimal:
		if unscaled, _ := cutSized(b[1:]); bytes.Equal(unscaled, []byte{0}) {
			return Zero
		}
	}
	return Found
}

// cutSized reads what appendSized has written after its tag.
func cutSized(b []byte) (content, rest []byte) {
	size, n := binary.Uvarint(b)
	return b[n:][:size], b[n:][size:]
}
