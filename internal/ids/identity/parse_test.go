package identity

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"header:id":                          "header:id",
		"header:a+b":                         "header:a+b",
		"header:c++":                         "header:c++",
		"header:a+keyword":                   "header:a+keyword",
		"header:a+json":                      "header:a+json",
		`header:$a.b[0]\`:                    `header:$a.b[0]\`,
		"header:a+b+header:c":                "header:a+b header:c",
		"header:id+content":                  "header:id content",
		"header:id+timestamp":                "header:id+timestamp",
		"header:id+timestamp+content":        "header:id+timestamp content",
		"timestamp+header:id":                "timestamp header:id",
		"header:id+content+timestamp":        "header:id content timestamp",
		"record-key+json:source.lsn+json:op": "record-key json:source.lsn json:op",
		"cloudevents+key":                    "cloudevents key",
		`json:event\.id+json:a\+key`:         `json:event\.id json:a\+key`,
		`json:a\x2eb.\@t.$oid.größe`:         `json:a\.b.@t.$oid.größe`,
		`json:first\x20name\;`:               `json:first\x20name\x3b`,
		"avro:items.0.sku":                   "avro:items.0.sku",
		"protobuf:2.1+protobuf:536870911":    "protobuf:2.1 protobuf:536870911",
	} {
		if id, err := Parse(text); err != nil || strings.Join(id.Parts(), " ") != want {
			t.Errorf("%s: %v, %v", text, id, err)
		}
	}
}

func TestParseSaysWhatToWrite(t *testing.T) {
	t.Parallel()
	var many []string
	for i := range MaxParts + 1 {
		many = append(many, fmt.Sprint("json:", i))
	}
	for text, want := range map[string]string{
		`"header:id"`:           "has quotes: write header:id",
		`header:"id"`:           "has quotes: write header:id",
		`header:“id”`:           "has quotes: write header:id",
		`json:'a.b'`:            "has quotes: write json:a.b",
		`json:a."b.c".d`:        `has quotes: write json:a.b\.c.d`,
		"json:$.a.b":            "is JSONPath: write json:a.b",
		"json:$['a.b'][0]":      `write json:a\.b.0`,
		"$.a.b":                 "write json:a.b",
		"json:.a.b":             "write json:a.b",
		"json:a[0].b":           "has brackets: write json:a.0.b",
		"avro:/a/b":             "is a JSON pointer: write avro:a.b",
		"json:a + json:b":       "has a space: write json:a+json:b",
		"json:a,json:b":         "write json:a+json:b",
		"json:a+b":              "write json:a+json:b",
		"json:a+":               "write json:a",
		"Header:Id":             "write header:Id",
		"header:a+Header:b":     "write header:a+header:b",
		"header:a + timestamp":  "write timestamp+header:a",
		"header=id":             "write header:id",
		"CloudEvents":           "write cloudevents",
		"record_key":            "write record-key",
		"value:id":              "write json:id",
		"header:id.*":           "looks like a regular expression: write the header's exact name, such as header:idempotency-key",
		"header:^id$":           "looks like a regular expression: write the header's exact name, such as header:idempotency-key",
		"json:(a|b)":            "looks like a regular expression: write the exact names",
		`json:id\d`:             "looks like a regular expression: write the exact names",
		"json:items[*].sku":     "such as json:items.0.sku",
		"json:a..b":             "has an empty name",
		"json:first name":       `write a space as \x20`,
		`json:\xff`:             "not UTF-8",
		"header":                "use header:NAME, such as",
		"json:":                 "use json:PATH, such as",
		"":                      "use header:NAME, json:PATH, avro:PATH, protobuf:NUMBERS, cloudevents, record-key, content or timestamp;",
		"payment_id":            "write json:payment_id for a field of the value, or header:payment_id for a header",
		"key:id":                "key takes none",
		"protobuf:order.id":     `has "order", which is not a field's number`,
		"protobuf:0":            "not a field's number",
		"protobuf:536870912":    "not a field's number",
		`json:a+json:\x61`:      "has json:a twice",
		"json:a+avro:b":         "use only one of",
		strings.Join(many, "+"): "more than 16 parts",
		"json:" + strings.Repeat("a.", MaxSteps) + "a": "more than 32 names",
	} {
		if id, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, %v; want %q", text, id, err, want)
		}
	}
}

func TestWhatAnIdentityIsMadeOf(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"header:id":              "simple",
		"header:ce_source+ce_id": "simple doubt",
		"header:id*":             "simple doubt",
		"key":                    "simple only content",
		"content":                "simple only content",
		"record-key":             "only",
		"record-key+content":     "only content",
		"header:id+content":      "content",
		"record-key+json:id":     "",
		"avro:id":                "registry",
	} {
		id, err := Of(text)
		if err != nil {
			t.Fatal(err)
		}
		_, _, simple := id.Simple()
		var got []string
		for i, is := range []bool{simple, id.OnlyKeyOrContent(), id.HasContent(), id.NeedsRegistry(), id.Doubt() != ""} {
			if is {
				got = append(got, []string{"simple", "only", "content", "registry", "doubt"}[i])
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v, want %s", text, got, want)
		}
	}
}

// Any name can be written, in a text that is one word of one rule.
func TestAnyPathCanBeWritten(t *testing.T) {
	t.Parallel()
	name := rapid.OneOf(rapid.StringN(1, 4, -1), rapid.StringOfN(rapid.RuneFrom([]rune("$/.+\\x20 ;,#“'[")), 1, 3, -1))
	rapid.Check(t, func(t *rapid.T) {
		want := path(rapid.SliceOfN(rapid.Map(name, newStep), 1, 3).Draw(t, "path"))
		text := "json:" + want.String()
		id, err := Parse(text)
		if err != nil || !reflect.DeepEqual(id.json, []path{want}) || strings.ContainsAny(text, " \n;,#") {
			t.Fatalf("%s: %v, %v", text, id, err)
		}
	})
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"header:a+b+key", `json:a\.b.0+json:\x20`, `json:$['a'][0]."b"`, "avro:/a/b", "protobuf:2.1+cloudevents"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		id, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(id.String()); err != nil || !reflect.DeepEqual(again, id) {
			t.Errorf("%q becomes %q, and then %v, %v", text, id, again, err)
		}
	})
}
