package identity

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// This file shows Protobuf. Without the schema, a field's type is a guess.

// showProtobuf shows what protobufValues has written.
func showProtobuf(values []byte, guesses bool) string {
	var texts []string
	for s := (shower{rest: values}); len(s.rest) > 0; {
		f := protobufField{kind: protowire.Type(s.take(1)[0])}
		if f.nests() {
			f.bytes = s.sized()
		} else {
			f.scalar = s.uvarint()
		}
		isInList := len(texts) > 0 || len(s.rest) > 0
		texts = append(texts, f.show(guesses, isInList, 0))
	}
	if len(texts) == 1 {
		return texts[0]
	}
	return "[" + strings.Join(texts, ",") + "]"
}

// showMessage shows a valid message, with the numbers of its fields for their names.
func showMessage(message []byte, depth int) string {
	var texts []string
	for len(message) > 0 {
		var f protobufField
		f, message, _ = nextField(message)
		texts = append(texts, strconv.Itoa(int(f.number))+":"+f.show(true, true, depth))
	}
	return "{" + strings.Join(texts, ",") + "}"
}

func (f *protobufField) show(guesses, isInner bool, depth int) string {
	if f.nests() {
		isText := utf8.Valid(f.bytes) && !bytes.ContainsFunc(f.bytes, unicode.IsControl)
		switch {
		case guesses && !isText && depth < MaxFieldDepth && isMessage(f.bytes):
			return showMessage(f.bytes, depth+1)
		case isInner:
			return strconv.Quote(string(f.bytes))
		}
		return string(f.bytes)
	}
	// Read as a float, the bits of a usual whole number are nearly zero, or no number.
	whole, float := int64(f.scalar), math.Float64frombits(f.scalar)
	if f.kind == protowire.Fixed32Type {
		whole, float = int64(int32(f.scalar)), float64(math.Float32frombits(uint32(f.scalar)))
	}
	if guesses && f.kind != protowire.VarintType && isEverydayNumber(float) {
		return showFloat(float)
	}
	return strconv.FormatInt(whole, 10)
}
