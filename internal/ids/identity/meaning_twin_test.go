package identity

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/dice"
)

// This file holds meanings against Go's own JSON decoder.

// decodedText returns a text that is the same for two valid JSON values if they mean the same.
func decodedText(value []byte) string {
	return decodeNext(jsontext.NewDecoder(bytes.NewBuffer(slices.Clone(value)), jsontext.AllowDuplicateNames(true)))
}

func decodeNext(d *jsontext.Decoder) string {
	token, _ := d.ReadToken()
	switch kind := token.Kind(); kind {
	case '0':
		n, _ := new(big.Rat).SetString(token.String())
		return n.String()
	case '"':
		return strconv.Quote(token.String())
	case '{', '[':
		type item struct{ name, value string }
		var items []item
		for d.PeekKind() != '}' && d.PeekKind() != ']' {
			var one item
			if kind == '{' {
				one.name = decodeNext(d)
			}
			one.value = decodeNext(d)
			items = append(items, one)
		}
		d.ReadToken()
		fold := func(name string) string { return strings.ToUpper(strings.ToLower(name)) }
		slices.SortStableFunc(items, func(a, b item) int { return strings.Compare(fold(a.name), fold(b.name)) })
		return fmt.Sprint(kind, items)
	}
	return token.String()
}

// drawJSON draws from a small alphabet, so that many values are equal.
func drawJSON(random *dice.Dice, depth int) string {
	pick := func(all ...string) string { return all[random.Roll(len(all))] }
	if depth > 0 && random.Roll(depth+1) > 0 {
		return pick("1", "1.0", "10e-1", "10", "-1", "0", "-0", `"1"`, `"\u0031"`, `""`, `"]"`, "null", "true")
	}
	isObject, items := random.Roll(3) > 0, make([]string, random.Roll(4))
	for i := range items {
		items[i] = pick("", " ") + drawJSON(random, depth+1)
		if isObject {
			items[i] = pick(`"a"`, `"\u0061"`, `"A"`, `"b"`, `"é"`, `"É"`, `""`) + ":" + items[i]
		}
	}
	if isObject {
		return "{" + strings.Join(items, ",") + "}"
	}
	return "[" + strings.Join(items, ",") + "]"
}

func TestMeaningAgreesWithADecoder(t *testing.T) {
	t.Parallel()
	random := dice.New(t)
	ours, theirs := make(map[uint64]string), make(map[string]string) // the last text of each
	var reader Reader
	respelt := 0
	for range 50_000 {
		text := drawJSON(random, 0)
		a, b := reader.ContentOf(&Record{Value: []byte(text)}), decodedText([]byte(text))
		if ours[a] != theirs[b] {
			t.Fatalf("%s equals %q, and for the decoder %q", text, ours[a], theirs[b])
		}
		if ours[a] != "" && ours[a] != text {
			respelt++
		}
		ours[a], theirs[b] = text, text
	}
	if respelt < 5000 || len(ours) < 5000 {
		t.Errorf("only %d values were equal in other bytes, and %d different", respelt, len(ours))
	}
}

// Two values have one meaning only if they have the same bytes, or the decoder agrees. Spaces make no difference to a document.
func FuzzMeaning(f *testing.F) {
	f.Add([]byte(`{"a":1.0,"b":[{"c":"\u00e9"}]}`), []byte(`{"b":[{"c":"é"}],"a":1}`))
	f.Add([]byte(`{"a":"{\"b\":[1,{\"c\":2}]}","A":1}`), []byte(`{"A":1,"a":{"b":[1,2]},"x":NaN}`))
	f.Add([]byte("\x00\x00\x00\x00\x01[1e2]"), []byte("\xef\xbb\xbf[100]"))
	const ignored = "json:a.b.1.c+json:x+json:0.0"
	f.Fuzz(func(t *testing.T, a, b []byte) {
		read := func(ignore string, value []byte) Meaning {
			return meaningOf(t, Comparison{Ignore: ignore}, Record{Value: value})
		}
		isEqual := read("", a) == read("", b)
		if isEqualWithout := read(ignored, a) == read(ignored, b); isEqual && !isEqualWithout {
			t.Fatal("with ignore=, equal values differ")
		}
		if !suitsDecoder(a) || !suitsDecoder(b) {
			return
		}
		if isEqual != (decodedText(a) == decodedText(b)) {
			t.Fatalf("they are equal: %t, but not for the decoder", isEqual)
		}
		spaced := jsontext.Value(slices.Clone(a))
		if err := spaced.Indent(jsontext.AllowDuplicateNames(true)); err != nil || read("", spaced) != read("", a) {
			t.Fatalf("%s differs: %v", spaced, err)
		}
	})
}

var longExponent = regexp.MustCompile(`[eE][-+]?\d{4}`)

// suitsDecoder reports whether a value is a document within our limits, and those of big.Rat.
func suitsDecoder(value []byte) bool {
	isShallow := bytes.Count(value, []byte("["))+bytes.Count(value, []byte("{")) <= MaxFieldDepth
	return isContainer(value) && isShallow && len(value) < MaxField/100 && !longExponent.Match(value) &&
		jsontext.Value(value).IsValid(jsontext.AllowDuplicateNames(true))
}
