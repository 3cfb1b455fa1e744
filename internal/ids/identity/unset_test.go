package identity

import (
	"strings"
	"testing"
)

func TestAnUnsetIDIsNoID(t *testing.T) {
	t.Parallel()
	check := func(registry *Registry, text string, rec Record, want Why) {
		t.Helper()
		rec.Timestamp = 1
		for text, want := range map[string]Why{text: want, "timestamp+" + text: Found} {
			id, _ := Parse(text)
			if _, lack, err := (&Reader{Registry: registry}).Read(t.Context(), id, &rec); err != nil || lack.Why != want {
				t.Errorf("%s of %q %s, want: %s; %v", text, rec, lack.Why, want, err)
			}
		}
		if _, why := read(t, registry, text, rec); why != Found {
			t.Errorf("with KeepsUnset, %s of %q %s", text, rec, why)
		}
	}
	avro := func(of, body string, want Why) {
		t.Helper()
		check(knowing(t, record("r", field("id", of))), "avro:id", Record{Value: prefixed(0, body)}, want)
	}
	zeros := func(n int) string { return strings.Repeat("\x00", n) }
	for id, want := range map[string]Why{
		"0": Zero, `"0"`: Zero, zeros(1): Zero, zeros(2): Zero, zeros(4): Zero, zeros(8): Zero,
		zeroUUID: ZeroUUID, `"` + zeroUUID + `"`: ZeroUUID, strings.Repeat("0", 32): ZeroUUID, zeros(16): ZeroUUID,
		"00": Found, "0-0": Found, "-": Found, `""`: Found, "01": Found, "10": Found, zeroUUID[:35] + "1": Found, zeroUUID[1:]: Found,
		zeros(3) + "0": Found, zeros(7) + "-": Found, zeros(3) + `"`: Found, zeros(15) + "\x01": Found,
	} {
		check(nil, "header:id", headers(nil, "id", id), want)
		check(nil, "record-key", Record{Key: []byte(id)}, want)
		check(nil, "cloudevents", headers(nil, "ce_source", "shop", "ce_id", id), want)
		check(nil, "protobuf:1", value("\x0a"+string(rune(len(id)))+id), want)
		avro(`["null","string"]`, "\x02"+string(rune(2*len(id)))+id, want)
	}
	for id, want := range map[string]Why{
		`0`: Zero, `-0`: Zero, `0.0`: Zero, `0e5`: Zero, `"0"`: Zero, `"\u0030"`: Zero, `"` + zeroUUID + `"`: ZeroUUID,
		`0.01`: Found, `10`: Found, `-1`: Found, `"00"`: Found, `"0-0"`: Found, `"0.0"`: Found, `[0]`: Found, `{"a":0}`: Found, `false`: Found,
	} {
		check(nil, "json:id", value(`{"id":`+id+`}`), want)
		check(nil, "cloudevents", value(`{"specversion":"1.0","source":"shop","id":`+id+`}`), want)
	}
	check(nil, "cloudevents", headers(nil, "ce_source", "0", "ce_id", "a"), Found)
	for message, want := range map[string]Why{
		"\x08\x00": Zero, "\x09" + zeros(8): Zero, "\x0d" + zeros(4): Zero,
		"\x08\x30": Found, "\x08\x00\x08\x00": Found, "\x0a\x010\x0a\x011": Found,
	} {
		check(nil, "protobuf:1", value(message), want)
	}
	const decimal = `{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`
	avro(`"long"`, "\x00", Zero)
	avro(`"long"`, "\x60", Found)
	avro(`"double"`, zeros(8), Zero)
	avro(`["int","long"]`, "\x02\x00", Zero)
	avro(`{"type":"long","logicalType":"timestamp-millis"}`, "\x00", Zero)
	avro(`{"type":"fixed","name":"u","size":16}`, zeros(16), ZeroUUID)
	avro(decimal, "\x04\x00\x00", Zero)
	avro(decimal, "\x020", Found)
	avro(`"boolean"`, "\x00", Found)
}
