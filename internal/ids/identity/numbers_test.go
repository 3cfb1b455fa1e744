package identity

import (
	"bytes"
	"strings"
	"testing"
)

// The values of one line are equal, and differ from all others.
func TestNumbersAreComparedByTheirExactValue(t *testing.T) {
	lines := []string{
		"12.5 12.50 1.25e1 125E-1 0.125e+02", "-12.5 -12.500", "125 125.0", "1250 1.25e3", "0 -0 0.00 0e7", "0.1 1e-1",
		"0.10000000000000001", "9007199254740992", "9007199254740993 9007199254740993.0", "1e400 10e399", "1e401",
		"1e99999999999999999999", `"12.5"`, `"12.50"`, `{"a":[1.0,2]} {"a":[1,2.00]}`,
	}
	compare, _ := Parse("json:n")
	r := Reader{KeepsUnset: true}
	lineOf, ids := make(map[Meaning]string), make(map[string]bool)
	for _, line := range lines {
		for i, value := range strings.Fields(line) {
			record := &Record{Value: []byte(`{"n":` + value + `}`)}
			got := meaningOf(t, Comparison{Compare: "json:n"}, *record)
			known, isKnown := lineOf[got]
			if isKnown != (i > 0) || isKnown && known != line {
				t.Errorf("%s equals %q", value, known)
			}
			lineOf[got] = line
			id, _, _ := r.Read(t.Context(), compare, record)
			if ids[string(id)] {
				t.Errorf("as an id, %s equals another number", value)
			}
			ids[string(id)] = true
		}
	}
}

func TestTheScaleOfADecimalIsNotCompared(t *testing.T) {
	plus, minus := appendExactDecimal(nil, []byte{125}, 1), appendExactDecimal(nil, []byte{0x83}, 1)
	if !bytes.Equal(plus, appendExactDecimal(nil, []byte{0x04, 0xe2}, 2)) || !bytes.Equal(minus, appendExactDecimal(nil, []byte{0xfb, 0x1e}, 2)) {
		t.Error("12.5 differs from 12.50")
	}
	if bytes.Equal(plus, minus) || bytes.Equal(plus, appendExactDecimal(nil, []byte{125}, 2)) {
		t.Error("12.5 equals -12.5 or 1.25")
	}
}
