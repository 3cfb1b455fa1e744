package identity

import (
	"encoding/json"
	"strings"
	"testing"
)

// quote returns a JSON string that holds a text.
func quote(text string) string {
	quoted, _ := json.Marshal(text)
	return string(quoted)
}

// A field has the same id inside a string as outside.
func TestJSONInsideAString(t *testing.T) {
	t.Parallel()
	var all [][]Record
	for _, id := range []string{`"a"`, `"a\"b"`, `"a\\"`, `"é😀"`, `"\n"`, `"\\n"`, "1", `"1"`, `{"b":1,"a":[2]}`, quote(`{"id":1}`), `"\ud800"`, `"\ud801"`} {
		event := ` {"level":"info", "id":` + id + "}\n"
		all = append(all, []Record{value(`{"message":` + event + `}`), value(`{"other":"{","message":` + quote(event) + `}`), value(quote(`{"message":` + quote(event) + `}`))})
	}
	// These are not Unicode. The second byte of the last ones is a backslash.
	for _, id := range []string{"\xff", "\xff\xff", "\xe9", `\ud802`, `\ud822`, `\ud85cn`, `\ud85cu000a`} {
		all = append(all, []Record{value(`{"message":{"id":"` + id + `"}}`), value(`{"message":"{\"id\":\"` + id + `\"}"}`)})
	}
	classes(t, nil, "json:message.id", all...)
	classes(t, nil, "json:a.0+json:b.id+json:b", []Record{value(`{"a":"[1]","b":"{\"id\":2}"}`)}, []Record{value(`{"a":"[2]","b":"{\"id\":2}"}`)},
		[]Record{value(`{"a":"[1]","b":"{\"id\": 2}"}`)})
}

func TestJSONInsideAStringWithoutID(t *testing.T) {
	t.Parallel()
	wrapped := func(times int) string {
		text := `{"a":{"a":{"a":{"a":{"id":1}}}}}`
		for i := range times {
			inner := text[len(`{"a":`)*(4-i) : len(text)-(4-i)]
			text = strings.Replace(text, inner, quote(inner), 1)
		}
		return text
	}
	for want, texts := range map[Why][]string{
		Found:      {wrapped(MaxStrings)},
		TooLarge:   {wrapped(MaxStrings + 1), `{"a":` + quote(strings.Repeat("[", 1<<20)) + `}`},
		Missing:    {`{"a":""}`, `{"a":"started"}`, `{"a":"7"}`, `{"a":"{}"}`},
		Ambiguous:  {`{"a":"{\"a\":1,\"a\":2}"}`, `{"a":"{","a":"{}"}`},
		Unreadable: {`{"a":"{\"a\":{\"a\":{\"a\":{\"id\":1}}}"}`, `{"a":"{\"a\":{\"a\":{\"a\":{\"id\":1}}}} {}"}`, `{"a":"{\"a\":{\"a\":{\"a\":{\"id\":\"\\\ud800\"}}}}"}`},
	} {
		for _, text := range texts {
			candidates(t, nil, value(text))
			if _, why := read(t, nil, "json:a.a.a.a.id", value(text)); why != want {
				t.Errorf("%.80s %v, want: %v", text, why, want)
			}
		}
	}
}

func TestNaNAndInfinity(t *testing.T) {
	t.Parallel()
	classes(t, nil, "json:id", []Record{value(`{"id":1}`), value(`{"a":NaN,"id":1,"b":[Infinity,-Infinity]}`)}, []Record{value(`{"id":"NaN"}`)})
	for want, ids := range map[Why][]string{
		NotFinite:  {"NaN", "Infinity", "-Infinity", "[1,NaN]", `{"a":{"b":Infinity},"c":1}`},
		Unreadable: {"nan", "-NaN", "NaNa", "Inf", "+Infinity", "Infinity1"},
	} {
		for _, id := range ids {
			rec := value(`{"id":` + id + `}`)
			candidates(t, nil, rec)
			if _, why := read(t, nil, "json:id", rec); why != want {
				t.Errorf("%s %v, want: %v", id, why, want)
			}
		}
	}
}
