package identity

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"pgregory.net/rapid"
)

func TestJSONIDs(t *testing.T) {
	t.Parallel()
	var all [][]Record
	for _, class := range [][]string{
		{`"é/😀"`, `"\u00e9\/\ud83d\ude00"`, `"\u00E9/\uD83D\uDE00"`}, {`"e\u0301/😀"`},
		{`"\n"`, `"\u000a"`}, {`"\\n"`}, {`"\u0000"`}, {`" "`},
		// Decoders make U+FFFD of all these.
		{`"\ufffd"`, "\"\uFFFD\""}, {`"\ud800"`, `"\uD800"`}, {`"\ud801"`}, {`"\ude00\ud83d"`}, {`"\ud800\u0041"`, `"\ud800A"`},
		{"\"\xe9\""}, {"\"\xe8\""}, {"\"\xed\xa0\x80\""}, {"\"\xff\""}, {"\"\xff\xd8\\u0000\""},
		{"1"}, {`"1"`}, {"1.0"}, {"1e0"}, {"0"}, {"-0"}, {"1e400"}, {"2e400"},
		{"9007199254740992"}, {"9007199254740993"}, {"0.1"}, {"0.10000000000000001"},
		{"true"}, {`"true"`}, {"false"}, {`"null"`},
		{`{"a":1,"b":[{"c":null,"d":""}]}`, `{ "\u0062" : [ { "d" : "", "c" : null } ] , "a" : 1 }`}, {`"{\"a\":1}"`}, {`{"a":1}`}, {`{"a":1,"b":null}`},
		{`{"a":1,"a":2}`}, {`{"a":2,"a":1}`}, {`{"a":2}`}, {`{"a":{"b":1},"c":1}`}, {`{"a":{"b":1,"c":1}}`},
		{"[1,2]"}, {"[2,1]"}, {"[12]"}, {"[1]"}, {"[[1],2]"}, {"[[1,2]]"}, {`["a",1]`}, {"[null]"}, {"[[]]"}, {"[{}]"},
	} {
		var recs []Record
		for _, text := range class {
			recs = append(recs, value(`{"id":`+text+`}`), value(" {\"x\":{\"id\":0},\r\n\t\"\\u0069d\" : "+text+" ,\"y\":\"\xe9\",\"y\":2}\n"),
				value("\xef\xbb\xbf{\"id\":"+text+"}"), value("\x00\x00\x00\x01\x07{\"id\":"+text+"}"))
		}
		all = append(all, recs)
	}
	classes(t, nil, "json:id", all...)
}

func TestJSONWithoutID(t *testing.T) {
	t.Parallel()
	nested := func(depth int) string {
		return `{"a":{"id":1},"x":` + strings.Repeat("[", depth-1) + strings.Repeat("]", depth-1) + "}"
	}
	long := func(size int) string { return `{"a":{"id":"` + strings.Repeat("x", size-2) + `"}}` }
	inside := func(depth int) string {
		return `{"a":{"id":` + strings.Repeat(`{"z":`, depth) + "1" + strings.Repeat(`,"a":1}`, depth) + "}}"
	}
	for want, texts := range map[Why][]string{
		Found:     {nested(MaxDepth), inside(MaxFieldDepth), long(MaxField)},
		Missing:   {`{}`, `{"a":1}`, `{"a":{"Id":1}}`, `{"a.id":1}`, `{"id":1}`, `{"a":[{"id":1}]}`, `{"b":{"a":{"id":1}}}`, `{"a":"id"}`, `7`},
		Empty:     {`{"a":{"id":null}}`, `{"a":{"id":""}}`, `{"a":{"id":{ }}}`, `{"a":{"id":[]}}`},
		NoValue:   {""},
		Ambiguous: {`{"a":{"id":1,"id":2}}`, `{"a":{"id":1},"\u0061":{}}`},
		Unreadable: {`{"a":{"id":12`, `{"a":{"id":1},"b":`, `{"a":{"id":1}}x`, `{"a":{"id":1}}` + "\n" + `{"a":{"id":2}}`, `{"a":{"id":1},}`, `{"a":{"id":01}}`,
			`{"a":{"id":None}}`, `{"a":{"id":"\x"}}`, "{\"a\":{\"id\":\"\n\"}}", `{'a':{'id':1}}`, "\x00\x00\x00\x00\x01", " "},
		TooLarge: {nested(MaxDepth + 1), inside(MaxFieldDepth + 1), strings.Repeat("[", 1<<20), long(MaxField + 1), `{"a":{"id":1}}` + strings.Repeat(" ", MaxValue)},
	} {
		for _, text := range texts {
			if _, why := read(t, nil, "json:a.id", value(text)); why != want {
				t.Errorf("%.80q %v, want: %v", text, why, want)
			}
		}
	}
}

var someNames = rapid.SampledFrom([]string{"id", "a", "0", "a.b", "é😀", `q"\`})

func anyJSON(depth int) *rapid.Generator[any] {
	all := []*rapid.Generator[any]{
		rapid.String().AsAny(), rapid.SampledFrom([]any{nil, true, false}),
		rapid.Map(rapid.StringMatching(`-?(0|[1-9][0-9]{0,25})(\.[0-9]{1,20})?([eE][-+]?[0-9]{1,3})?`), func(s string) any { return json.Number(s) }),
	}
	if depth > 0 {
		inner := anyJSON(depth - 1)
		all = append([]*rapid.Generator[any]{rapid.MapOfN(someNames, inner, 0, 4).AsAny(), rapid.SliceOfN(inner, 0, 3).AsAny()}, all...)
	}
	return rapid.OneOf(all...)
}

// spell writes a value in one of the many ways that JSON allows.
func spell(t *rapid.T, v any) string {
	space := rapid.SampledFrom([]string{"", " ", "\r\n\t"}).Draw(t, "space")
	var all []string
	switch v := v.(type) {
	case map[string]any:
		for _, name := range rapid.Permutation(slices.Sorted(maps.Keys(v))).Draw(t, "order") {
			all = append(all, spell(t, name)+":"+spell(t, v[name]))
		}
		return space + "{" + space + strings.Join(all, ",") + "}" + space
	case []any:
		for _, item := range v {
			all = append(all, spell(t, item))
		}
		return space + "[" + space + strings.Join(all, ",") + "]" + space
	case string:
		for _, c := range v {
			if text, _ := json.Marshal(string(c)); rapid.Bool().Draw(t, "plain") {
				all = append(all, string(text[1:len(text)-1]))
				continue
			}
			for _, unit := range utf16.AppendRune(nil, c) {
				all = append(all, fmt.Sprintf(`\u%04X`, unit))
			}
		}
		return space + `"` + strings.Join(all, "") + `"` + space
	}
	text, _ := json.Marshal(v)
	return space + string(text) + space
}

// somePath mostly leads to something in v.
func somePath(t *rapid.T, v any) (p path) {
	for len(p) == 0 || len(p) < 5 && rapid.IntRange(0, 2).Draw(t, "deeper") < 2 {
		names := []string{"id"}
		switch in := v.(type) {
		case map[string]any:
			names = append(slices.Sorted(maps.Keys(in)), "id")
		case []any:
			names = []string{"0", strconv.Itoa(max(0, len(in)-1)), strconv.Itoa(len(in))}
		default:
			if len(p) > 0 {
				return p
			}
		}
		p = append(p, newStep(rapid.SampledFrom(names).Draw(t, "name")))
		v, _ = follow(v, p[len(p)-1:])
	}
	return p
}

func decodeJSON(text []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		panic(err)
	}
	return v
}

func TestJSONAgreesWithADecoder(t *testing.T) {
	t.Parallel()
	values, found := rapid.MapOfN(someNames, anyJSON(3), 1, 4), 0
	rapid.Check(t, func(t *rapid.T) {
		v := values.Draw(t, "value")
		one, other := value(spell(t, v)), value(spell(t, v))
		var texts []string
		var ids string
		for range 8 {
			p := somePath(t, v)
			text := "json:" + p.String()
			want, wantWhy, _ := followIntoStrings(decodeJSON(one.Value), p)
			id, why := read(t, nil, text, one)
			if why != wantWhy || why == Found && !reflect.DeepEqual(decodeID(id, true), want) {
				t.Fatalf("%s of %s is %q (%v), want %#v (%v)", text, one.Value, id, why, want, wantWhy)
			}
			if why == Found && !slices.Contains(texts, text) {
				texts, ids, found = append(texts, text), ids+id, found+1
			}
		}
		if len(texts) > 0 { // all in one pass, and in another spelling
			if all, _ := read(t, nil, strings.Join(texts, "+"), other); all != ids {
				t.Fatalf("%v of %s is %q, want %q", texts, other.Value, all, ids)
			}
		}
		candidates(t, nil, one)
	})
	if found < 50 {
		t.Errorf("only %d paths led to an id", found)
	}
}

// The scanner takes exactly what a strict library takes, and finds the same.
func FuzzJSON(f *testing.F) {
	for _, text := range []string{`{"a":{"id":"x\u00e9\ud83d\ude00 and some more"},"b":[1.5e-3,true,null,{}]}`, `{"a":[-0,{"z":1,"y":false}]}`, `{"specversion":"1","id":"1","source":"s"}`,
		`{"a":"{\"id\":\"\\u00e9\ud800\",\"n\":NaN}"}`, `{"a":"[1,\"[2]\"]","b":-Infinity}`, `"{"`, `"{\"a\":1}"`} {
		f.Add([]byte(text))
	}
	f.Fuzz(checkJSON)
}

var stringOrNotFinite = regexp.MustCompile(`(?s)"(\\.|[^"\\])*"|NaN|-?Infinity`)

// onlyFinite puts null in the place of NaN and Infinity.
func onlyFinite(text []byte) []byte {
	return stringOrNotFinite.ReplaceAllFunc(text, func(found []byte) []byte {
		if found[0] == '"' {
			return found
		}
		return []byte("null")
	})
}

// followIntoStrings is follow, but decodes the objects and arrays in strings on the way. sure is false if
// only a lenient decoder takes one of them.
func followIntoStrings(v any, p path) (_ any, why Why, sure bool) {
	for i := range p {
		if text, _ := v.(string); strings.IndexAny(strings.TrimLeft(text, " \t\r\n"), "{[") == 0 {
			if !jsontext.Value(text).IsValid() {
				return nil, Unreadable, !json.Valid(onlyFinite([]byte(text)))
			}
			v = decodeJSON([]byte(text))
		}
		if v, why = follow(v, p[i:i+1]); why == Missing || why == Empty && i < len(p)-1 {
			return nil, Missing, true
		}
	}
	return v, why, true
}

func checkJSON(t *testing.T, text []byte) {
	candidates(t, nil, Record{Value: text})
	if len(text) == 0 || hasPrefix(text) || hasGUID(text) || bytes.HasPrefix(text, byteOrderMark) {
		return
	}
	valid := jsontext.Value(onlyFinite(text)).IsValid(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for _, p := range []path{{{"a", -1}}, {{"a", -1}, {"id", -1}}, {{"a", -1}, {"1", 1}}} {
		id, why := read(t, nil, "json:"+p.String(), Record{Value: text})
		if why == TooLarge {
			return
		}
		unreadable := why == Unreadable || why == whyUnreadable(&Record{Value: text})
		// A path may lead into a string that is not JSON: behind its first name, or if the whole value is a string.
		intoString := len(p) > 1 || is(text, skipSpace(text, 0), '"')
		if valid == unreadable && (!valid || !intoString) {
			t.Fatalf("%q: valid is %t, but the field %v", text, valid, why)
		}
		if utf8.Valid(text) && jsontext.Value(text).IsValid() {
			if want, wantWhy, sure := followIntoStrings(decodeJSON(text), p); sure && (why != wantWhy || why == Found && !reflect.DeepEqual(decodeID(id, true), want)) {
				t.Fatalf("%s of %q is %q (%v), want %#v (%v)", p, text, id, why, want, wantWhy)
			}
		}
	}
}

// Strings are read many bytes at a time. Each byte is tried at each place, and the value is cut at each.
func TestJSONWithEveryByte(t *testing.T) {
	t.Parallel()
	whole := []byte(`{"b":"` + strings.Repeat("0123456789", 8) + `\n","a":{"id":"é\u00e9"},"c":[-1.5e+3,true,false,null]}`)
	id, _ := Parse("json:a.id")
	var r Reader
	for at := range whole {
		checkJSON(t, whole[:at])
		text := bytes.Clone(whole)
		for c := range 256 {
			text[at] = byte(c)
			_, lack, _ := r.Read(t.Context(), id, &Record{Value: text})
			if json.Valid(text) != (lack.Why != Unreadable) {
				t.Fatalf("%q: %v", text, lack)
			}
		}
	}
}
