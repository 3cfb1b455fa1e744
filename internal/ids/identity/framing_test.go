package identity

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func TestOtherFramingsAreNamed(t *testing.T) {
	t.Parallel()
	registry, uuid := knowing(t, plainSchema), strings.Repeat("\xab", 16)
	for text, want := range map[string]string{
		"\x03\x00" + uuid + "\x02":     "AWS Glue",
		"\x03\x05" + uuid + "\x78\x9c": "AWS Glue",
		"\xc3\x01" + uuid[:8] + "\x02": "single-object",
		"Obj\x01\x04":                  "container file",
		"\x03\x00":                     "not in that format",
	} {
		for _, identity := range []string{"avro:id", "json:id", "protobuf:1"} {
			if _, why := read(t, registry, identity, value(text)); !strings.Contains(why.String(), want) {
				t.Errorf("%s of %q %v", identity, text, why)
			}
		}
	}
}

// Confluent's indexes and Apicurio's name of the type lie in the same place.
func TestProtobufTypesBeforeTheMessage(t *testing.T) {
	t.Parallel()
	const short, long = "\x00\x00\x00\x00\x07", "\x00\x00\x00\x00\x00\x00\x00\x00\x07"
	with := func(message string) (all []Record) {
		for _, prefix := range []string{
			"", short + "\x00", short + "\x04\x0a\x02", short + "\x06\x0a\x04\x02", "\x00\x00\x00\x00\x00\x00",
			short + "\x03\x0a\x01T", short + "\x04\x0a\x02Tx", short + "\x06\x0a\x04Pdfx", long + "\x04\x0a\x02Tx", long,
			short + "\x83\x01\x0a\x80\x01" + strings.Repeat("N", 128),
		} {
			all = append(all, value(prefix+message))
		}
		return all
	}
	// These messages begin with two letters: Hi and Hj.
	classes(t, nil, "protobuf:9", with("\x48\x69"), with("\x48\x6a"))
}

// A program that reads one topic and writes another may copy the headers, and write a prefix.
func TestPrefixBesideACopiedHeader(t *testing.T) {
	t.Parallel()
	registry := knowing(t, plainSchema, record("Input", field("id", `"string"`)))
	classes(t, registry, "avro:id", []Record{
		{Value: prefixed(0, "\x02")},
		headers([]byte("\x02"), confluentHeader, string(prefixed(0, ""))),
		headers(prefixed(0, "\x02"), confluentHeader, string(prefixed(1, ""))),
		headers(prefixed(0, "\x02"), confluentHeader, "no id"),
		headers(prefixed(0, "\x02"), apicurioGlobalID, "\x00\x00\x00\x00\x00\x00\x00\x02"),
	})
}

// The wrong schema must not give an id, whether the header or the prefix names it.
func TestHeaderAndPrefixThatCompete(t *testing.T) {
	t.Parallel()
	const whole = `{"type":"fixed","name":"F","size":6}`
	const start = `{"type":"fixed","name":"F","size":5}`
	registry, _ := handling(t, func(w http.ResponseWriter, req *http.Request) {
		switch req.URL.Path {
		case "/schemas/ids/1":
			known(w, req)
		case "/schemas/ids/2":
			fmt.Fprintf(w, `{"schema":%q}`, record("R", field("id", whole)))
		case "/schemas/ids/3":
			fmt.Fprintf(w, `{"schema":%q}`, record("R", field("other", start), field("id", `"int"`)))
		case "/schemas/ids/4":
			fmt.Fprint(w, `{"schema":"{}","schemaType":"JSON"}`)
		case "/schemas/ids/5":
			answer(403, "")(w, req)
		default:
			unknown(w, req)
		}
	})
	for _, c := range []struct {
		name           string
		header, prefix int
		want           Why
	}{
		{"both fit, and disagree", 2, 1, HeaderOrPrefix},
		{"both fit, and agree", 3, 1, Found},
		{"the header's schema is not Avro", 4, 1, Found},
		{"the header's schema is forbidden", 5, 1, Found},
		{"the header's schema is unknown", 9, 1, Found},
		{"the value only looks as if it had a prefix", 3, 9, Found},
	} {
		rec := headers(prefixed(c.prefix-1, "\x02"), confluentHeader, string(prefixed(c.header-1, "")))
		if got, why := read(t, registry, "avro:id", rec); why != c.want || why == Found && decodeID(got, false) != int64(1) {
			t.Errorf("%s: %q %v", c.name, got, why)
		}
	}
	// Protobuf needs no schema, so a header changes nothing.
	message := prefixed(0, "\x00\x08\x07")
	classes(t, nil, "protobuf:1", []Record{{Value: message}, headers(message, confluentHeader, string(prefixed(1, "\x00")), apicurioType, "T")})
}

// Behind a header, each value may begin like another prefix: with true, or with two nulls.
func TestValuesThatBeginLikeAPrefix(t *testing.T) {
	t.Parallel()
	id, text := field("id", `"string"`), `["null","string"]`
	rule, _ := Of("avro:id")
	for start, schema := range map[string]string{
		"\x01":     record("R", field("paid", `"boolean"`), id),
		"\x00\x00": record("R", field("note", text), field("coupon", text), id),
	} {
		var garbage atomic.Int32
		registry, _ := handling(t, func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == "/schemas/ids/1" {
				fmt.Fprintf(w, `{"schema":%q}`, schema)
				return
			}
			garbage.Add(1)
			unknown(w, req)
		})
		for batch := range 3 {
			r := Reader{Registry: registry}
			for i := range 30 {
				rec := headers(fmt.Appendf(nil, "%s\x28%02d%018d", start, 30*batch+i, 0), confluentHeader, string(prefixed(0, "")))
				if _, lack, err := r.Read(t.Context(), rule, &rec); err != nil || lack.Why != Found {
					t.Fatalf("%q: %v, %v", rec.Value, lack, err)
				}
			}
		}
		if got := garbage.Load(); got > maxUnknown {
			t.Errorf("%q: %d requests for schemas that nobody has named", start, got)
		}
	}
}

// A program may copy the headers of such a topic to another one. There, the prefixes still count.
func TestFalsePrefixesConcernOneTopic(t *testing.T) {
	t.Parallel()
	whole := record("R", field("id", `{"type":"fixed","name":"F","size":6}`))
	registry, _ := handling(t, withContexts(schemaIn("a", 1, plainSchema), schemaIn("b", 2, whole)))
	rule, _ := Of("avro:id")
	whyIn := func(topic string, prefix int) Why {
		rec := headers(prefixed(prefix-1, "\x02"), confluentHeader, string(prefixed(1, "")))
		_, lack, _ := (&Reader{Registry: registry, Topic: topic}).Read(t.Context(), rule, &rec)
		return lack.Why
	}
	for i := range 2 * maxUnknown {
		whyIn("input", 10+i)
	}
	if why := whyIn("output", 1); why != HeaderOrPrefix {
		t.Errorf("in another topic, the id %v", why)
	}
	for i := range 2 * maxUnknown {
		whyIn("output", 10+i)
	}
	if why := whyIn("output", 1); why != HeaderOrPrefix {
		t.Errorf("behind a prefix that is known, the id %v", why)
	}
}

// An id of 8 bytes may be either of Apicurio's ids. The wrong schema must not give an id.
func TestLongIDsOfApicurio(t *testing.T) {
	t.Parallel()
	id, customer := field("id", `"int"`), field("customer", `"int"`)
	order, renamed, swapped := record("R", id, customer), record("R", id, field("buyer", `"int"`)), record("R", customer, id)
	rec := value("\x00\x00\x00\x00\x00\x00\x00\x00\x01\x02\x04")
	for _, c := range []struct {
		content, global, api string
		want                 Why
	}{
		{order, "", "v3", Found}, {"", order, "v3", Found}, {"", order, "v2", Found}, {order, renamed, "v3", Found},
		{order, plainSchema, "v3", Found}, {plainSchema, order, "v3", Found},
		{order, swapped, "v3", TwoSchemas}, {order, swapped, "v2", TwoSchemas}, {order, record("R", customer, field("n", `"int"`)), "v3", TwoSchemas},
		{"", "", "v3", UnknownSchema}, {plainSchema, "", "v3", Unreadable},
	} {
		registry := connect(t, RegistryConfig{URLs: []string{"http://127.0.0.1/apis/ccompat/v7"}})
		registry.transport.RegisterProtocol("http", &handled{handler: func(w http.ResponseWriter, req *http.Request) {
			switch global := req.URL.Path == "/apis/registry/"+c.api+"/ids/globalIds/1"; {
			case global && c.global != "":
				fmt.Fprint(w, c.global)
			case global:
				answer(404, `{"name":"ArtifactNotFoundException"}`)(w, req)
			case req.URL.Path != "/apis/ccompat/v7/schemas/ids/1":
				answer(404, `{"name":"NotFoundException"}`)(w, req)
			case c.content != "":
				fmt.Fprintf(w, `{"schema":%q}`, c.content)
			default:
				unknown(w, req)
			}
		}})
		if got, why := read(t, registry, "avro:id", rec); why != c.want || why == Found && decodeID(got, false) != int64(1) {
			t.Errorf("%+v: %q %v", c, got, why)
		}
	}
	other, _ := handling(t, unknown)
	for _, rec := range []Record{rec, headers([]byte("\x02\x04"), apicurioGlobalID, string(rec.Value[1:9]))} {
		if _, why := read(t, other, "avro:id", rec); why != ApicurioID {
			t.Errorf("with another registry, the id %v", why)
		}
	}
}

// A record's prefix and headers may hold anything, and so may the registry's answer. Nothing panics, and
// each candidate has the id that a rule would read.
func FuzzFraming(f *testing.F) {
	for _, file := range []string{"confluent.json", "apicurio2.json", "apicurio3.json"} {
		for _, s := range readRecorded(f, file).Series {
			f.Add(s.Records[0].Value, []byte{}, []byte{}, fmt.Sprintf(`{"schema":%q}`, record("R", field("id", `"string"`))))
		}
	}
	f.Add([]byte("\x02"), prefixed(0, ""), make([]byte, 8), `{"subject":":.a:b","schema":"\"int\"","references":[{"name":"R","subject":"r","version":1}]}`)
	f.Fuzz(func(t *testing.T, value, confluent, apicurio []byte, body string) {
		registry := connect(t, RegistryConfig{URLs: []string{"http://127.0.0.1/apis/ccompat/v7"}})
		registry.transport.RegisterProtocol("http", &handled{handler: answer(200, body)})
		rec := headers(value, confluentHeader, string(confluent), apicurioGlobalID, string(apicurio))
		for _, kind := range []Kind{KindJSON, KindAvro, KindProtobuf} {
			if payload := Payload(kind, &rec); !bytes.HasSuffix(value, payload) {
				t.Errorf("%q is not the end of %q", payload, value)
			}
		}
		if _, err := (&Reader{Registry: registry}).Candidates(t.Context(), &rec); err == nil {
			candidates(t, registry, rec)
		}
	})
}
