package fields

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// recordOf reads "VALUE | NAME=VALUE | …".
func recordOf(text string) *identity.Record {
	all := strings.Split(text, " | ")
	r := &identity.Record{Value: []byte(all[0]), Timestamp: recordTime}
	for _, header := range all[1:] {
		name, value, _ := strings.Cut(header, "=")
		r.Headers = append(r.Headers, identity.Header{Name: []byte(name), Value: []byte(value)})
	}
	return r
}

func outlineOf(t *testing.T, text string) Outline {
	t.Helper()
	o, err := OutlineOf(t.Context(), new(identity.Reader), recordOf(text))
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestSigns(t *testing.T) {
	var census Census
	for n := range 10 {
		for range 10 { // the copies of one message don't make its keys common
			census.Add([]byte{byte(n)}, outlineOf(t, fmt.Sprintf(`{"meta":{"round":0},"by":{"user%c":1,"a@b":1}}`, 'a'+n)))
		}
	}
	const uuid, plainUUID = "3f2b8c1e-9d4a-4e7b-a1c5-6f0d2e8b7a94", "12345678-1234-4234-8234-123456789abc"
	long := strings.Repeat("text ", 1000)
	for _, c := range [][3]string{
		{`{"a":1,"b":12.5} | x=1 | y=2`, `{"b":12.50, "a":1, "c":null} | y=2 | x=1`, ""},
		{`{"sent_at":"12:00"}`, `{"sent_at":"12:05"}`, ""},
		{`{"created_at":[2026,1,31,12,0]}`, `{"created_at":[2026,1,31,12,5]}`, ""},
		{`{"items":[1,2,{"ts":1750000000}]}`, `{"items":[1,2,{"ts":1750000009}]}`, ""},
		{`{} | sent=01/31/2026 12:00:00 +00:00`, `{} | sent=01/31/2026 12:00:07 +00:00`, ""},
		{`{"event":"` + uuid + `"}`, `{"event":"` + plainUUID + `"}`, ""},
		{`{}`, `{"trace_id":"a"} | traceparent=1 | x-request=` + uuid, ""},
		{`{"sentAt":{"epochSecond":1750000000,"nano":5}}`, `{"sentAt":{"epochSecond":1750000001,"nano":7}}`, ""},
		{`{"sent":"/Date(1)/"} | t=638000000000000000 | x-request-id=0a1b2c3d`, `{"sent":"/Date(2)/"} | t=638000000000000001 | x-request-id=12345678`, ""},

		{`{"retryTime":0}`, `{"retryTime":1} | x-resent-at=1750000000`, "header:x-resent-at json:retryTime"},
		{`{"type":"OrderCreatedEventV1"}`, `{"type":"OrderUpdatedEventV1"}`, "json:type"},
		{`{"by":{"a@b":1}}`, `{"by":{"a@b":2}}`, "json:by"},
		{`{"n":1}`, `{"n":1,"reprocess":true}`, "json:reprocess"},
		{`{"executions":0,"ts":1750000000}`, `{"executions":1,"ts":1750000009}`, "json:executions"},
		{`{"refunded_at":null}`, `{"refunded_at":1750000000}`, "json:refunded_at"},
		{`{"to":"DE89370400440532013000"}`, `{"to":"DE89370400440532013001"}`, "json:to"},
		{`{"body":"` + long + `a"}`, `{"body":"` + long + `b"}`, "json:body"},
		{`{"items":[1,2,3]}`, `{"items":[1,2,4]}`, "json:items"},
		{`{"meta":{"round":0}}`, `{"meta":{"round":1}}`, "json:meta.round"},
		{`{"meta":{}}`, `{"meta":{"replay":true}}`, "json:meta.replay"},
		{`{"by":{"usera":1}}`, `{"by":{"usera":2}}`, "json:by"},
		{`{"ann@example.com":1}`, `{"ann@example.com":2}`, "content"},
		{`<a>1</a>`, `<a>2</a>`, "content"},
		{`{} | x-group=a`, `{} | x-group=b | manual=`, "header:manual header:x-group"},
	} {
		if got := strings.Join(census.Signs(outlineOf(t, c[0]), outlineOf(t, c[1])), " "); got != c[2] {
			t.Errorf("%.80s after %.80s: got %q, want %q", c[1], c[0], got, c[2])
		}
	}
}
