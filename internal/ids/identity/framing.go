package identity

import (
	"bytes"
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
)

// A registry's serializers name the schema before the value, in one of these ways:
//
//	0, the id in 4 bytes      Confluent, and Apicurio 3
//	1, the GUID in 16 bytes   Confluent 8
//	0, the id in 8 bytes      Apicurio 2, and Apicurio 3 with Legacy8ByteIdHandler
//
// Neither JSON nor Protobuf can begin with 0 or 1. The serializers can also name the schema in a
// header. Then the value has no prefix.
const (
	prefixLen     = 5
	guidPrefixLen = 17
	longPrefixLen = 9

	confluentHeader = "__value_schema_id" // it holds one of Confluent's prefixes

	apicurioContentID = "apicurio.value.contentId" // 8 bytes
	apicurioGlobalID  = "apicurio.value.globalId"
	apicurioEncoding  = "apicurio.value.encoding"
	apicurioType      = "apicurio.protobuf.type"
)

func hasPrefix(value []byte) bool { return len(value) >= prefixLen && value[0] == 0 }

func hasGUID(value []byte) bool { return len(value) >= guidPrefixLen && value[0] == 1 }

// hasLongID reports whether a value may begin with an id of 8 bytes. It may also name the schema 0.
func hasLongID(value []byte) bool {
	return len(value) >= longPrefixLen && string(value[:prefixLen]) == "\x00\x00\x00\x00\x00"
}

// schemaID names a schema in a registry.
type schemaID struct {
	kind   idKind
	number uint32
	guid   [16]byte
	topic  string // for byNumber: each of a registry's contexts has numbers of its own
}

type idKind uint8

const (
	byNumber idKind = iota // Apicurio calls it the content id
	byGUID
	byGlobalID // Apicurio's other number
	inReserve  // a number without a topic; see keepReserve
)

// confluentID reads one of Confluent's prefixes, and returns what follows it.
func confluentID(b []byte) (id schemaID, rest []byte, ok bool) {
	switch {
	case hasPrefix(b):
		return schemaID{number: binary.BigEndian.Uint32(b[1:])}, b[prefixLen:], true
	case hasGUID(b):
		return schemaID{kind: byGUID, guid: [16]byte(b[1:])}, b[guidPrefixLen:], true
	}
	return id, b, false
}

// confluentHeaderID returns the id in Confluent's header.
func confluentHeaderID(rec *Record) (id schemaID, ok bool) {
	header, _ := rec.header(confluentHeader)
	id, _, ok = confluentID(header)
	return id, ok
}

// apicurioHeaderID returns the id in Apicurio's headers.
func apicurioHeaderID(rec *Record) (id schemaID, ok bool) {
	header, _ := rec.header(apicurioGlobalID)
	id.kind = byGlobalID
	if header == nil {
		header, _ = rec.header(apicurioContentID)
		id.kind = byNumber
	}
	if len(header) != 8 || binary.BigEndian.Uint32(header) != 0 {
		return id, false
	}
	id.number = binary.BigEndian.Uint32(header[4:])
	return id, true
}

// Payload returns a record's value without what a registry's serializer has put before it. kind is
// the value's format.
func Payload(kind Kind, rec *Record) []byte {
	switch kind {
	case KindJSON:
		return jsonPayload(rec.Value)
	case KindProtobuf:
		message, _ := protobufMessage(rec)
		return message
	case KindAvro:
		switch {
		case hasSchemaHeader(rec):
		case hasLongID(rec.Value):
			return rec.Value[longPrefixLen:]
		default:
			_, rest, _ := confluentID(rec.Value)
			return rest
		}
	}
	return rec.Value
}

// NamesSchema reports whether a record seems to name a schema in a registry.
func NamesSchema(rec *Record) bool {
	return hasPrefix(rec.Value) || hasGUID(rec.Value) || hasSchemaHeader(rec)
}

func hasSchemaHeader(rec *Record) bool {
	_, confluent := confluentHeaderID(rec)
	_, apicurio := apicurioHeaderID(rec)
	return confluent || apicurio
}

func jsonPayload(value []byte) []byte {
	if hasLongID(value) && value[prefixLen] == 0 { // JSON after the schema id 0 does not begin with 0
		return value[longPrefixLen:]
	}
	_, rest, _ := confluentID(value)
	return rest
}

// firstTag is the lowest byte with which a Protobuf message can begin.
const firstTag = 1 << 3

// protobufMessage returns the message after a registry's prefix, if the value has one. The prefix
// ends with the message's type: Confluent writes a list of indexes, and Apicurio the name.
func protobufMessage(rec *Record) (message []byte, ok bool) {
	value := rec.Value
	if hasLongID(value) && value[prefixLen] == 0 && value[prefixLen+1] < firstTag {
		rest, _ := skipTypeName(value[longPrefixLen:])
		return afterTypeName(rest)
	}
	_, rest, prefixed := confluentID(value)
	if !prefixed {
		// With its headers, Apicurio 3.1 still writes the name before the message. Apicurio 2 does not.
		if named, name := skipTypeName(value); name != nil {
			if typeName, _ := rec.header(apicurioType); bytes.Equal(name, typeName) {
				return afterTypeName(named)
			}
		}
		return value, true
	}
	message, ok = skipIndexes(rest)
	named, name := skipTypeName(rest)
	// A name of two letters begins like the indexes 5 and 1. Read as indexes, a longer name would be
	// a type that is nested three levels deep, after more than 30 others.
	if name == nil || len(name) == 2 && ok && isMessage(message) {
		return message, ok
	}
	return afterTypeName(named)
}

// afterTypeName returns the message after Apicurio's type name. Apicurio can be set to write
// indexes, too.
func afterTypeName(b []byte) (message []byte, ok bool) {
	if len(b) > 0 && b[0] < firstTag {
		return skipIndexes(b)
	}
	return b, true
}

func skipIndexes(b []byte) (rest []byte, ok bool) {
	count, n := binary.Varint(b)
	if n <= 0 || count < 0 || count > MaxDepth {
		return nil, false
	}
	for rest = b[n:]; count > 0; count-- {
		index, n := binary.Varint(rest)
		if n <= 0 || index < 0 {
			return nil, false
		}
		rest = rest[n:]
	}
	return rest, true
}

// skipTypeName skips a length, and a message whose only field is a type's name. If b does not begin so,
// it returns b and nil.
func skipTypeName(b []byte) (rest, name []byte) {
	ref, n := protowire.ConsumeBytes(b)
	if n < 0 {
		return b, nil
	}
	f, trailing, ok := nextField(ref)
	if !ok || len(trailing) > 0 || f.number != 1 || !isIdentifier(f.bytes) || f.kind != protowire.BytesType {
		return b, nil
	}
	return b[n:], f.bytes
}

func isIdentifier(name []byte) bool {
	for i, c := range name {
		isLetter := 'a' <= c|0x20 && c|0x20 <= 'z' || c == '_'
		isDigit := '0' <= c && c <= '9'
		if !isLetter && (!isDigit || i == 0) {
			return false
		}
	}
	return len(name) > 0
}

// whyUnreadable names the framing of a value that can't be read, if it is a well-known one.
func whyUnreadable(rec *Record) Why {
	const glueLen = 2 + 16 // version, compression, and the schema's id
	v := rec.Value
	switch {
	case len(v) >= glueLen && v[0] == 3 && (v[1] == 0 || v[1] == 5):
		return GlueFraming
	case bytes.HasPrefix(v, []byte("\xc3\x01")):
		return SingleObject
	case bytes.HasPrefix(v, []byte("Obj\x01")):
		return ContainerFile
	}
	return Unreadable
}
