package identity

import (
	"os"
	"strings"
	"testing"
)

func meaningOf(t *testing.T, c Comparison, r Record) Meaning {
	t.Helper()
	comparer, err := c.Comparer()
	if err != nil {
		t.Fatal(err)
	}
	m, err := new(Reader).Meaning(t.Context(), comparer, &r)
	if err != nil || !m.IsKnown() {
		t.Fatalf("%q has no meaning: %v", r.Value, err)
	}
	return m
}

// expectLines checks that the values of one line mean the same, and differ from all others.
func expectLines(t *testing.T, c Comparison, lines [][]string) {
	t.Helper()
	lineOf := map[Meaning]string{meaningOf(t, c, Record{}): "a tombstone"}
	for _, line := range lines {
		for i, value := range line {
			got := meaningOf(t, c, Record{Value: []byte(value)})
			switch known, isKnown := lineOf[got]; {
			case isKnown && (i == 0 || known != line[0]):
				t.Errorf("%.80q equals %.80q", value, known)
			case !isKnown && i > 0:
				t.Errorf("%.80q differs from %.80q", value, line[0])
			}
			lineOf[got] = line[0]
		}
	}
}

func TestJSONCountsByItsValue(t *testing.T) {
	t.Parallel()
	expectLines(t, Comparison{}, [][]string{
		{`{"a":100,"b":"é"}`, " { \"b\": \"\\u00e9\",\n\"a\": 100.0 }\n", `{"a":1e2,"\u0062":"é"}`},
		{`{"a":100,"b":"e\u0301"}`},
		{`{"a":"100","b":"é"}`},
		{`{"a":"100.0","b":"é"}`},
		{`{"o":{"x":1,"y":[{"p":1,"q":2}]}}`, `{"o":{"y":[{"q":2,"p":1}],"x":1}}`},
		{`{"a":9007199254740992}`},
		{`{"a":9007199254740993}`},
		{`[1,2]`},
		{`[2,1]`},
		{`[[1],2]`},
		{`{}`, `{ }`},
		{`[]`},
		{`{"a":null}`},
		{`{"a":""}`},
		{`{"a":{}}`},
		{`{"a":0}`, `{"a":-0.0}`},
		// Decoders take one of two members with the same name, and some ignore its case.
		{`{"a":1,"a":2}`},
		{`{"a":2,"a":1}`},
		{`{"a":2}`},
		{`{"A":2}`},
		{`{"amount":1,"b":0,"Amount":2}`, `{"b":0,"amount":1,"Amount":2}`},
		{`{"Amount":2,"b":0,"amount":1}`},
		{`{"k":1,"\u212a":2}`},
		{`{"\u212a":2,"k":1}`},
		{`{"s":1,"ſ":2}`},
		{`{"ſ":2,"s":1}`},
		// Decoders turn all of these into U+FFFD.
		{"[\"\xff\"]"},
		{"[\"\xfe\"]"},
		{`["\ufffd"]`},
		{`["\ud800"]`},
		{`["\ud801"]`},
	})
}

func TestWhatIsNoJSONDocumentCountsByItsBytes(t *testing.T) {
	t.Parallel()
	deep := func(inner string) string {
		return strings.Repeat("[", MaxFieldDepth) + inner + strings.Repeat("]", MaxFieldDepth)
	}
	long := `"` + strings.Repeat("x", MaxField) + `"`
	const schema1, schema2 = "\x00\x00\x00\x00\x01", "\x00\x00\x00\x00\x02"
	expectLines(t, Comparison{}, [][]string{
		{`100`}, {`1e2`}, {` 100`}, {`null`}, {``},
		{`[NaN]`}, {`[ NaN]`},
		{`{} {}`}, {`{}{}`},
		{`["{\"a\":1,\"b\":2}"]`}, {`["{\"b\":2,\"a\":1}"]`},
		{deep(`{"a":1}`)}, {deep(`{"a":1.0}`)},
		{`[` + long + `]`}, {`[ ` + long + `]`},
		{schema1 + `{"a":1}`, schema1 + `{"a": 1}`}, {schema2 + `{"a":1}`}, {`{"a":1}`},
		// Two entries of a Protobuf map, or two items of a list.
		{"\x0a\x05\x0a\x01a\x10\x01\x0a\x05\x0a\x01b\x10\x02"}, {"\x0a\x05\x0a\x01b\x10\x02\x0a\x05\x0a\x01a\x10\x01"},
	})
}

func TestIgnoredFields(t *testing.T) {
	t.Parallel()
	expectLines(t, Comparison{Ignore: "json:try+json:a.b+json:list.1+json:text.at"}, [][]string{
		{`{"a":{"b":1,"c":2},"try":1}`, `{"a":{"c":2,"b":[{"z":1}]}}`, `{"try":NaN,"a":{"c":2},"\u0074ry":3}`},
		{`{"a":{"b":1,"c":3},"try":1}`},
		{`{"a":{"c":2,"try":1}}`},
		{`{"a":{"c":2},"b":1}`},
		{`{"a":{"c":2},"Try":1}`},
		{`{"a":7}`},
		{`{"list":[1,2,3]}`, `{"list":[1,{},3]}`},
		{`{"list":[1,3]}`},
		{`{"text":"{\"at\":1,\"sum\":5}"}`, `{"text":" {\"sum\":5.0,\"at\":2}"}`},
		{`{"text":"{\"at\":1,\"sum\":6}"}`},
		{`{"text":{"sum":5}}`},
		{`{"text":"{\"at\":1"}`},
		{`{"text":"{\"at\":2"}`},
	})
}

// headersOf takes NAME=VALUE, with spaces between headers.
func headersOf(text string) (all []Header) {
	for word := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(word, "=")
		all = append(all, Header{[]byte(name), []byte(value)})
	}
	return all
}

func TestKindsAndRecordKeys(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		Comparison
		original, skipped string // the record key, and then headers
		isRepeat          bool
	}{
		{Comparison{}, "k type=paid traceparent=1", "k traceparent=2 type=paid", true},
		{Comparison{}, "k type=paid tenant=a", "k Tenant=a TYPE=paid type=paid", true},
		{Comparison{}, "k type=paid", "k", true},
		{Comparison{}, "k", "k type=paid", false},
		{Comparison{}, "k type=paid", "k type=Paid", false},
		{Comparison{}, "k type=paid", "k kind=paid", false},
		{Comparison{}, "k type=paid tenant=a", "k type=paid", false},
		{Comparison{}, "k type=a type=b", "k type=b type=a", false},
		{Comparison{}, "k", "other", false},
		{Comparison{Ignore: "record-key"}, "k type=a", "other type=a", true},
		{Comparison{Ignore: "header:TYPE"}, "k type=a tenant=a", "k type=b tenant=a", true},
		{Comparison{Ignore: "header:type"}, "k type=a tenant=a", "k type=a tenant=b", false},
		{Comparison{Ignore: "header:*"}, "k type=a tenant=a", "k type=b tenant=b", true},
		{Comparison{Compare: "content"}, "k type=a", "k type=b", true},
		{Comparison{Compare: "content+header:step"}, "k step=1", "k step=2", false},
		{Comparison{Compare: "json:sum"}, "k type=a", "other type=b", true},
	} {
		read := func(text string) Meaning {
			key, headers, _ := strings.Cut(text, " ")
			return meaningOf(t, c.Comparison, Record{Key: []byte(key), Value: []byte(`{"sum":5}`), Headers: headersOf(headers)})
		}
		if got := read(c.skipped).Repeats(read(c.original)); got != c.isRepeat {
			t.Errorf("%#v: %q repeats %q: %t", c.Comparison, c.skipped, c.original, got)
		}
	}
}

// The names are model-labelled, after those that providers and frameworks use.
func TestNamesOfKindHeaders(t *testing.T) {
	t.Parallel()
	const kinds = `task __deleted __dbz__physicalTableIdentifier NServiceBus.MessageIntent ce_dataschema X-WC-Webhook-Source X-Store-Id
		X-Shopify-Topic X-Shopify-Shop-Domain X-GitHub-Event X-Gitlab-Event X-Event-Key X-Event-Name Stripe-Account Sentry-Hook-Resource
		X-Goog-Resource-State x-amz-sns-topic-arn __TypeId__ __op __table ce_type ce_subject ce_source eventType event_type name cap-msg-name
		NServiceBus.EnclosedMessageTypes rbs2-msg-type SOAPAction amqp_receivedRoutingKey tenant-id X-Org-Id apicurio.value.globalId`
	const others = `traceparent tracestate b3 baggage sentry-trace sentry-transaction dd-pathway-ctx Content-Type ce_datacontenttype ce_id ce_time
		kafka_replyTopic kafka_replyPartition kafka_correlationId response-topic spring_json_header_types SourceAddress MT-Host-MachineName
		X-Forwarded-For Authorization x-envoy-attempt-count x-envoy-decorator-operation X-GitHub-Delivery X-Gitlab-Event-UUID X-Shopify-Event-Id
		Stripe-Signature Operation-Id __debezium.context.runId hostname shop 1 é`
	for name := range strings.FieldsSeq(kinds) {
		if !NamesKind([]byte(name)) {
			t.Errorf("%s names no kind", name)
		}
	}
	for _, name := range append(strings.Fields(others), "") {
		if NamesKind([]byte(name)) {
			t.Errorf("%s names a kind", name)
		}
	}
}

func TestTheManualListsTheKindHeaders(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/rules.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, words := range [][]string{kindEnds, kindNames, otherEnds} {
		if cell := "| `" + strings.Join(words, "` `") + "` |"; !strings.Contains(string(page), cell) {
			t.Errorf("the manual lacks %s", cell)
		}
	}
}
