package identity

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
)

func TestAShownAvroValueHasItsEncoding(t *testing.T) {
	t.Parallel()
	decimal := func(unscaled string, scale int64) []byte {
		return binary.AppendVarint(appendSized(nil, tagDecimal, unscaled), scale)
	}
	for _, want := range [][]byte{
		appendSized(nil, tagText, "17"), appendFloat(nil, -17), appendFloat(nil, 1.5), appendFloat(nil, float64(float32(98.76))),
		append([]byte{tagUnit, 'n'}, appendFloat(nil, 17)...),
		decimal("\x00\x80", 0), decimal("\x80", 0), decimal("\xff\x7f", 2), decimal("\x05", 3),
	} {
		text := Show(KindAvro, AppendPart(nil, want))
		if all := Encodings(KindAvro, text); !slices.ContainsFunc(all, func(b []byte) bool { return bytes.Equal(b, want) }) {
			t.Errorf("%s has the encodings %q, but not %q", text, all, want)
		}
	}
}
