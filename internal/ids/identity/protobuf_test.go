package identity

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	"pgregory.net/rapid"
)

func values(texts ...string) (all []Record) {
	for _, text := range texts {
		all = append(all, value(text))
	}
	return all
}

func TestProtobufIDs(t *testing.T) {
	t.Parallel()
	classes(t, nil, "protobuf:2.1",
		values("\x12\x02\x08\x07",
			"\x00\x00\x00\x00\x09\x00\x12\x02\x08\x07",         // the registry's prefix, for the first message
			"\x00\x00\x00\x00\x09\x04\x02\x00\x12\x02\x08\x07", // for message 1.0
			"\x92\x00\x85\x00\x88\x00\x87\x80\x00",             // varints that are too long
			"\x08\x01\x12\x04\x10\x01\x08\x07\x1d\x00\x00\x00\x00",
			"\x12\x02\x08\x07\x12\x02\x10\x01", // a message in two pieces
			"\x10\x01\x12\x02\x08\x07",         // a field 2 that is no message
			"\x13\x08\x07\x14"),                // a group
		values("\x12\x02\x08\x00"), values("\x12\x02\x08\x08"), values("\x12\x03\x0a\x01\x07"), values("\x12\x05\x0d\x07\x00\x00\x00"),
		// These may be lists, so it is not enough that they end alike.
		values("\x12\x04\x08\x01\x08\x07", "\x12\x02\x08\x01\x12\x02\x08\x07"), values("\x12\x04\x08\x02\x08\x07"),
		values("\x12\x07\x0a\x02ab\x0a\x01c"), values("\x12\x07\x0a\x01a\x0a\x02bc"))
}

func TestProtobufWithoutID(t *testing.T) {
	t.Parallel()
	long := protowire.AppendBytes([]byte{0x12}, protowire.AppendBytes([]byte{0x0a}, make([]byte, MaxField+1)))
	for want, texts := range map[Why][]string{
		Missing: {"\x08\x07", "\x12\x00", "\x12\x02\x10\x07", "\x10\x07", "\x00\x00\x00\x00\x09\x00"},
		Empty:   {"\x12\x02\x0a\x00", "\x12\x05\x0a\x01a\x0a\x00"},
		NoValue: {""},
		Unreadable: {"\x12\x02\x08", "\x12\x02\x08\x07\x1a\x05a", "\x12\x02\x08\x07\x00", "\x12\x02\x08\x07\x14", "\x12\x03\x08\x07\x0f", "\x00\x00\x00\x00\x09",
			"\x00\x00\x00\x00\x09\xfe\xff\xff\xff\x0f", "\x12\x0b\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x7f", strings.Repeat("\x13", 1<<20), `{"id":1}`},
		TooLarge: {string(long), strings.Repeat("\x12\x02\x08\x07", MaxField)},
	} {
		for _, text := range texts {
			if _, why := read(t, nil, "protobuf:2.1", value(text)); why != want {
				t.Errorf("%.80q %v, want: %v", text, why, want)
			}
		}
	}
}

func messageType(t testing.TB) protoreflect.MessageDescriptor {
	var file descriptorpb.FileDescriptorProto
	err := prototext.Unmarshal([]byte(`name: "m.proto" syntax: "proto2" message_type { name: "M"
		field { name: "text" number: 1 type: TYPE_BYTES label: LABEL_OPTIONAL }
		field { name: "inner" number: 2 type: TYPE_MESSAGE type_name: "M" label: LABEL_OPTIONAL }
		field { name: "count" number: 3 type: TYPE_UINT64 label: LABEL_OPTIONAL }
		field { name: "wide" number: 4 type: TYPE_FIXED64 label: LABEL_OPTIONAL }
		field { name: "small" number: 5 type: TYPE_FIXED32 label: LABEL_OPTIONAL }
		field { name: "list" number: 300 type: TYPE_UINT64 label: LABEL_REPEATED } }`), &file)
	if err != nil {
		t.Fatal(err)
	}
	compiled, err := protodesc.NewFile(&file, nil)
	if err != nil {
		t.Fatal(err)
	}
	return compiled.Messages().Get(0)
}

func someMessage(t *rapid.T, of protoreflect.MessageDescriptor, depth int) *dynamicpb.Message {
	m := dynamicpb.NewMessage(of)
	for i := range of.Fields().Len() {
		switch f := of.Fields().Get(i); {
		case rapid.IntRange(0, 3).Draw(t, "unset") == 3:
		case f.IsList():
			for _, n := range rapid.SliceOfN(rapid.Uint64(), 0, 3).Draw(t, "list") {
				m.Mutable(f).List().Append(protoreflect.ValueOf(n))
			}
		case f.Kind() == protoreflect.BytesKind:
			m.Set(f, protoreflect.ValueOf(rapid.SliceOf(rapid.Byte()).Draw(t, "bytes")))
		case f.Kind() == protoreflect.Fixed32Kind:
			m.Set(f, protoreflect.ValueOf(rapid.Uint32().Draw(t, "small")))
		case f.Kind() != protoreflect.MessageKind:
			m.Set(f, protoreflect.ValueOf(rapid.Uint64().Draw(t, "number")))
		case depth > 0:
			m.Set(f, protoreflect.ValueOf(someMessage(t, of, depth-1)))
		}
	}
	return m
}

// decodedID returns the id that a field of a decoded message must have, without its length.
func decodedID(m protoreflect.Message, f protoreflect.FieldDescriptor) (id []byte, why Why) {
	switch v := m.Get(f); {
	case !m.Has(f):
		return nil, Missing
	case f.IsList():
		for i := range v.List().Len() {
			id = binary.AppendUvarint(append(id, byte(protowire.VarintType)), v.List().Get(i).Uint())
		}
		return id, Found
	case f.Kind() == protoreflect.BytesKind:
		return protowire.AppendBytes([]byte{byte(protowire.BytesType)}, v.Bytes()), present(v.Bytes())
	default:
		kind := map[protoreflect.Kind]protowire.Type{protoreflect.Fixed32Kind: protowire.Fixed32Type, protoreflect.Fixed64Kind: protowire.Fixed64Type}[f.Kind()]
		return binary.AppendUvarint([]byte{byte(kind)}, v.Uint()), Found
	}
}

func TestProtobufAgreesWithADecoder(t *testing.T) {
	t.Parallel()
	of := messageType(t)
	rapid.Check(t, func(t *rapid.T) {
		b, _ := proto.Marshal(someMessage(t, of, 2))
		var m protoreflect.Message = dynamicpb.NewMessage(of)
		if err := proto.Unmarshal(b, m.Interface()); err != nil {
			t.Fatal(err)
		}
		if len(b) == 0 || rapid.Bool().Draw(t, "prefix") {
			indexes := rapid.SliceOfN(rapid.Int64Range(0, math.MaxInt32), 0, 3).Draw(t, "indexes")
			prefix := binary.AppendVarint([]byte{0, 0, 0, 1, 2}, int64(len(indexes)))
			for _, i := range indexes {
				prefix = binary.AppendVarint(prefix, i)
			}
			b = append(prefix, b...)
		}
		for _, above := range []string{"protobuf:", "protobuf:2.", "protobuf:2.2."} {
			for _, number := range []protowire.Number{1, 3, 4, 5, 300} {
				want, wantWhy := decodedID(m, of.Fields().ByNumber(number))
				if id, why := read(t, nil, fmt.Sprint(above, number), Record{Value: b}); why != wantWhy || why == Found && id[4:] != string(want) {
					t.Fatalf("%s%d of %q is %q (%v), want %q (%v)", above, number, b, id, why, want, wantWhy)
				}
			}
			m = m.Get(of.Fields().ByNumber(2)).Message()
		}
		candidates(t, nil, Record{Value: b})
	})
}

// What a decoder takes can be read, and the id ends with the value that the decoder keeps.
func FuzzProtobuf(f *testing.F) {
	of := messageType(f)
	for _, text := range []string{"\x0a\x02hi\x12\x04\x18\x07\x18\x08", "\x00\x00\x00\x00\x09\x04\x02\x00\x12\x02\x18\x07", "\x33\x08\x07\x34\x12\x02\x18\x01",
		"\x00\x00\x00\x00\x09\x04\x0a\x02Tx\x12\x02\x18\x07", "\x00\x00\x00\x00\x00\x00\x00\x00\x09\x03\x0a\x01T\x00\x12\x02\x18\x07"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		candidates(t, nil, Record{Value: b})
		id, why := read(t, nil, "protobuf:2.3", Record{Value: b})
		m := dynamicpb.NewMessage(of)
		if len(b) == 0 || proto.Unmarshal(b, m) != nil || len(m.GetUnknown()) > 0 {
			return
		}
		inner := m.Get(of.Fields().ByNumber(2)).Message()
		if want, wantWhy := decodedID(inner, of.Fields().ByNumber(3)); len(inner.GetUnknown()) == 0 && (why != wantWhy || !strings.HasSuffix(id, string(want))) {
			t.Fatalf("%q has %q (%v), want %q (%v)", b, id, why, want, wantWhy)
		}
	})
}
