package telemetry

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// newLookup returns a rig whose page is open to all, and whose lookup is local. The topic has the id a.
func newLookup(t *testing.T) *rig {
	r := newPage(t, func(c *proxy.Config) {
		rule := idtable.Rule{Topics: topic, By: records.ByParts, Parts: "json:id", KeepsConflicts: true}
		c.IDs = idtable.Config{Rules: []idtable.Rule{rule}, Window: time.Hour, Bytes: 1 << 20, Rebuild: true}
	})
	r.server.ServeLookup(true)
	r.produce(r.dial("shop"), batch(-1, 0, `{"id":"a","secret":1}`))
	return r
}

func (r *rig) lookUp(from, path, body string) (code int, answer string) {
	method := http.MethodGet
	if strings.HasPrefix(path, "message") {
		method = http.MethodPost
	}
	request := httptest.NewRequestWithContext(r.t.Context(), method, "http://localhost/api/"+path, strings.NewReader(body))
	request.RemoteAddr = from + ":1234"
	w := httptest.NewRecorder()
	r.server.ServeHTTP(w, request)
	return w.Code, w.Body.String()
}

func TestLookupOverHTTP(t *testing.T) {
	t.Parallel()
	r, stored := newLookup(t), `{"id":"a","secret":1}`
	for _, c := range []struct {
		path, body string
		code       int
		want       string
	}{
		{"message?topic=orders&header=trace:1:2", stored, 200, `{"result":"stored","must_send":false,"partition":0,"offset":0,"known_until":"20`},
		{"message?topic=orders&key=", stored, 200, `"conflict"`}, // the original has no record key, not an empty one
		{"message?topic=orders", `{"secret":1}`, 200, `{"result":"no-id","must_send":true,"reason":"json:id `},
		{"message?topic=orders&tombstone=true", "", 200, `"no-id"`},
		{"message?topic=orders&header=oncegate-again:1", stored, 200, `"must_send":true`},
		{"id?topic=orders&id=a", "", 200, `"stored"`},
		{"id?topic=clicks&id=a", "", 200, `"no-rule"`},
		{"message?topic=orders&headers=a:b", stored, 400, "unknown parameter"},
		{"message?topic=orders&key=a&key=b", stored, 400, "twice"},
		{"message?topic=orders&key=%zz", stored, 400, "escape"},
		{"message?topic=orders&header=a", stored, 400, "NAME:VALUE"},
		{"message?topic=orders&tombstone=true", stored, 400, "no body"},
		{"message?topic=orders&header=request:1&own=request", stored, 200, `"own":false`}, // the original has no such header
		{"message?topic=orders&header=request:1&own=", stored, 400, "name of a header"},
		{"message?topic=orders&header=request:1&own=Request", stored, 400, "exactly one header=Request:VALUE"},
		{"message?topic=orders&header=request:&own=request", stored, 400, "with a value"},
		{"message?topic=orders&header=request:1&header=request:2&own=request", stored, 400, "exactly one"},
		{"message?topic=orders&header=a%2Bcontent:1&own=a%2Bcontent", stored, 400, "one header"},
		{"id?topic=orders&id=a&own=request", "", 400, "unknown parameter"},
		{"message", stored, 400, "topic is missing"},
		{"id?topic=orders", "", 400, "id is missing"},
		{"message?topic=orders", strings.Repeat(" ", maxValueBytes+1), 413, "bytes"},
	} {
		var code int
		var answer string
		r.eventually("the topic is read", func() bool {
			code, answer = r.lookUp("127.0.0.1", c.path, c.body)
			return code != http.StatusServiceUnavailable
		})
		if code != c.code || !strings.Contains(answer, c.want) || strings.Contains(answer, "secret") {
			t.Errorf("%s: got %d %s, want %d %s", c.path, code, answer, c.code, c.want)
		}
	}
}

func TestLookupsAreCountedByTheirResult(t *testing.T) {
	t.Parallel()
	r := newLookup(t)
	for _, path := range []string{"id?topic=orders&id=a", "id?topic=orders&id=a", "message?topic=orders", "id?topic=clicks&id=a", "id?topic=orders"} {
		r.lookUp("127.0.0.1", path, `{"id":"a","secret":2}`)
	}
	r.broker.Close()
	r.lookUp("127.0.0.1", "id?topic=orders&id=a", "")
	for result, want := range map[string]float64{"stored": 2, "conflict": 1, "no-rule": 1, "invalid": 1, "error": 1, "new": 0} {
		if got := r.value(`oncegate_lookups_total{result="` + result + `"}`); got != want {
			t.Errorf("%s: got %v, want %v", result, got, want)
		}
	}
}

func TestLookupStaysLocalBesideAnOpenPage(t *testing.T) {
	t.Parallel()
	r := newLookup(t)
	for path, want := range map[string]int{"state": 200, "id?topic=orders&id=a": 403, "message?topic=orders": 403} {
		if code, answer := r.lookUp("10.0.0.7", path, ""); code != want || code == 403 && !strings.Contains(answer, "LOOKUP=all") {
			t.Errorf("%s: got %d %s", path, code, answer)
		}
	}
}

func TestLookupDoesNotGuessAfterALogWentBack(t *testing.T) {
	t.Parallel()
	r := newLookup(t)
	notice.LogWentBack.Log(r.server.Warnings.Read(zap.NewNop()), zap.String("topic", topic))
	if code, answer := r.lookUp("127.0.0.1", "id?topic=orders&id=a", ""); code != 503 || !strings.Contains(answer, "gone back") {
		t.Errorf("got %d %s", code, answer)
	}
}

func TestAProgramMayKeepAPoolOfConnections(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(Serve(listener, "ADMIN_ADDRESS", newLookup(t).server, zap.NewNop()))
	var pool []net.Conn
	for range 100 {
		c, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		pool = append(pool, c)
		fmt.Fprint(c, "GET /api/id?topic=clicks&id=a HTTP/1.1\r\nHost: localhost\r\n\r\n")
	}
	for round := range 2 {
		for n, c := range pool {
			response, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil {
				t.Fatalf("round %d, connection %d: %v", round, n, err)
			}
			response.Body.Close()
			fmt.Fprint(c, "GET /api/id?topic=clicks&id=a HTTP/1.1\r\nHost: localhost\r\n\r\n")
		}
	}
}
