package identity

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// registered is a schema in one of a registry's contexts.
type registered struct {
	id, version int
	schemaResponse
}

func contextOf(subject string) string { return strings.TrimSuffix(qualified("", subject), ":") }

// withContexts finds schemas as Confluent's registry does: see getSchemaKeyUsingContexts in its source.
// It does not resolve references.
func withContexts(all ...registered) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		path, subject := req.URL.Path, req.URL.Query().Get("subject")
		if rest, ok := strings.CutPrefix(path, "/contexts/.prod"); ok {
			path, subject = rest, ":.prod:"+subject
		}
		if path == "/contexts" {
			var names []string
			for _, s := range all {
				names = append(names, cmp.Or(strings.TrimPrefix(contextOf(s.Subject), ":"), "."))
			}
			slices.Sort(names)
			json.NewEncoder(w).Encode(slices.Compact(names))
			return
		}
		if number, ok := strings.CutSuffix(path, "/subjects"); ok {
			subjects := []string{}
			for _, s := range all {
				if number == fmt.Sprint("/schemas/ids/", s.id) && contextOf(s.Subject) == contextOf(subject) {
					subjects = append(subjects, s.Subject)
				}
			}
			json.NewEncoder(w).Encode(subjects)
			return
		}
		bare := func(subject string) string { return subject[strings.LastIndexByte(subject, ':')+1:] }
		for _, fits := range []func(other string) bool{
			func(other string) bool { return other == subject },
			func(other string) bool { return contextOf(subject) == "" && bare(other) == subject },
			func(other string) bool {
				return contextOf(other) == contextOf(subject) && (contextOf(subject) == "" || bare(subject) == "")
			},
		} {
			i := slices.IndexFunc(all, func(s registered) bool {
				return path == fmt.Sprint("/schemas/ids/", s.id) && fits(s.Subject) || path == fmt.Sprint("/subjects/", s.Subject, "/versions/", s.version)
			})
			if i >= 0 {
				json.NewEncoder(w).Encode(all[i].schemaResponse)
				return
			}
		}
		unknown(w, req)
	}
}

func schemaIn(subject string, id int, text string, refs ...reference) registered {
	return registered{id, 1, schemaResponse{Subject: subject, Text: text, References: refs}}
}

// idIn returns the field id of a value in a topic, or why it has none.
func idIn(t *testing.T, registry *Registry, topic string, value []byte) any {
	id, _ := Of("avro:id")
	what, lack, err := (&Reader{Registry: registry, Topic: topic}).Read(t.Context(), id, &Record{Value: value})
	switch {
	case errors.Is(err, ErrRegistry):
		return ErrRegistry
	case lack.Why != Found:
		return lack.Why
	}
	return decodeID(string(what), false)
}

func TestSchemaContexts(t *testing.T) {
	t.Parallel()
	id, other := field("id", `"int"`), field("other", `"int"`)
	first, second := record("R", id, other), record("R", other, id)
	handler := withContexts(
		schemaIn("refunds-value", 1, second), schemaIn(":.prod:orders-value", 1, first),
		schemaIn("shop.Order", 2, second), schemaIn(":.prod:shop.Order", 2, first),
		schemaIn("R", 4, second), schemaIn(":.prod:R", 4, first),
		schemaIn(":.prod:orders-value", 3, `"R"`, reference{"R", "R", 1}),
	)
	plain, _ := handling(t, handler)
	prod := connect(t, RegistryConfig{URLs: []string{"http://127.0.0.1/contexts/.prod"}})
	prod.transport.RegisterProtocol("http", &handled{handler: handler})
	guarded, _ := handling(t, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Query().Has("subject") {
			answer(403, `{"error_code":40301}`)(w, req)
		} else {
			handler(w, req)
		}
	})
	for _, c := range []struct {
		name, topic string
		registry    *Registry
		schema      int
		want        any
	}{
		{"the default context", "refunds", plain, 1, int64(2)},
		{"the same id in another context", "orders", plain, 1, int64(1)},
		{"a subject named after its record", "orders", plain, 2, int64(2)},
		{"a reference stays in its context", "orders", plain, 3, int64(1)},
		{"a context in the URL", "orders", prod, 1, int64(1)},
		{"the same, named after its record", "orders", prod, 2, int64(1)},
		{"rights only on the record's subject", "orders", guarded, 2, int64(2)},
		{"rights only on another topic's subject", "orders", guarded, 1, HiddenSchema},
	} {
		if got := idIn(t, c.registry, c.topic, prefixed(c.schema-1, "\x02\x04")); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// A retry topic has the records of another topic. The user may have rights only on that one's subject.
func TestForbiddenSubjectOfARetryTopic(t *testing.T) {
	t.Parallel()
	orders := withContexts(schemaIn("orders-value", 1, plainSchema))
	for name, c := range map[string]struct {
		contexts http.HandlerFunc
		want     any
	}{
		"one context":             {orders, int64(1)},
		"a registry without them": {answer(404, `{"error_code":404}`), int64(1)},
		"two contexts":            {answer(200, `[".",".prod"]`), HiddenSchema},
		"a forbidden list":        {answer(403, ""), HiddenSchema},
		"a gateway's own answer":  {answer(404, "Not Found"), HiddenSchema},
		"a list that fails":       {answer(503, ""), HiddenSchema},
	} {
		registry, _ := handling(t, func(w http.ResponseWriter, req *http.Request) {
			switch {
			case req.URL.Query().Has("subject"):
				answer(403, `{"error_code":40301}`)(w, req)
			case req.URL.Path == "/contexts":
				c.contexts(w, req)
			default:
				orders(w, req)
			}
		})
		if got := idIn(t, registry, "orders-retry", prefixed(0, "\x02")); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// A gateway may let through only the requests for numbers. No batch must wait for the others.
func TestRefusedKindsOfIDs(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]any{400: RefusedID, 403: RefusedID, 405: RefusedID, 401: ErrRegistry, 429: ErrRegistry, 503: ErrRegistry} {
		registry := connect(t, RegistryConfig{URLs: []string{"http://127.0.0.1/apis/ccompat/v7"}})
		registry.transport.RegisterProtocol("http", &handled{handler: func(w http.ResponseWriter, req *http.Request) {
			if strings.HasSuffix(req.URL.Path, "/schemas/ids/1") {
				known(w, req)
			} else {
				answer(status, "")(w, req)
			}
		}})
		// The content id fits the second value, but the global id may be meant.
		for _, value := range []string{strings.Repeat("\x01", 20), "\x00\x00\x00\x00\x00\x00\x00\x00\x01\x02"} {
			if got := idIn(t, registry, "orders", []byte(value)); got != want {
				t.Errorf("%d for %q: %v, want %v", status, value, got, want)
			}
		}
		rec := headers(prefixed(0, "\x02"), apicurioGlobalID, "\x00\x00\x00\x00\x00\x00\x00\x07")
		if _, why := read(t, registry, "avro:id", rec); why != Found {
			t.Errorf("%d: with a prefix, the id %v", status, why)
		}
	}
}

func TestTopicsShareASchema(t *testing.T) {
	t.Parallel()
	const topics = 20
	large := plainSchema + strings.Repeat(" ", 1<<20)
	registry, server := handling(t, answer(200, fmt.Sprintf(`{"schema":%q}`, large)))
	for i := range 2 * topics {
		if got := idIn(t, registry, fmt.Sprint("t", i%topics), prefixed(0, "\x02")); got != int64(1) {
			t.Fatal(got)
		}
	}
	if got := server.requests.Load(); got > topics+topics/2 { // a slow run may refresh some
		t.Errorf("%d requests for %d topics", got, topics)
	}
}

func TestTypeInTwoVersions(t *testing.T) {
	t.Parallel()
	cents := field("cents", `"long"`)
	newer := schemaIn("money", 12, record("Money", cents, field("currency", `["null","string"]`)))
	newer.version = 2
	registry, _ := handling(t, withContexts(
		schemaIn("money", 11, record("Money", cents)), newer,
		schemaIn("line", 13, record("Line", field("price", `"Money"`)), reference{"Money", "money", 1}),
		schemaIn("orders-value", 1, record("Order", field("total", `"Money"`), field("line", `"Line"`), field("id", `"int"`)),
			reference{"Money", "money", 2}, reference{"Line", "line", 1}),
	))
	if got := idIn(t, registry, "orders", prefixed(0, "\x02\x00\x02\x00\x0e")); got != int64(7) {
		t.Error(got)
	}
}

// Confluent's serializer for Java writes with the first version of a type, and that for Python with the last.
// A registry that puts the references in does as Java does.
func TestEitherVersionMayBeWritten(t *testing.T) {
	t.Parallel()
	a, b := field("a", `"int"`), field("b", `"int"`)
	for _, c := range []struct {
		name, last, identity, body string
		want                       any
	}{
		{"only the first fits", record("K", a), "avro:k.a", "\x02\x04\x06", int64(1)},
		{"only the last fits", record("K", b), "avro:k.b", "\x04\x06", int64(2)},
		{"both fit, and agree", record("K", b, a), "avro:n", "\x02\x04\x06", int64(3)},
		{"both fit, and disagree", record("K", b, a), "avro:k.a", "\x02\x04\x06", "two versions"},
		{"neither fits", record("K", a), "avro:n", "\x02", "two versions"},
	} {
		first, last := record("K", a, b), schemaIn("k", 12, c.last)
		last.version = 2
		plain := withContexts(
			schemaIn("k", 11, first), last,
			schemaIn("line", 13, record("Line", field("k", `"K"`)), reference{"K", "k", 2}),
			schemaIn("order", 1, record("Order", field("k", `"K"`), field("n", `"int"`)), reference{"K", "k", 1}, reference{"Line", "line", 1}),
		)
		for _, resolves := range []bool{false, true} {
			registry, _ := handling(t, func(w http.ResponseWriter, req *http.Request) {
				if resolves && req.URL.Query().Has("format") {
					fmt.Fprintf(w, `{"schema":%q}`, record("Order", field("k", first), field("n", `"int"`)))
				} else {
					plain(w, req)
				}
			})
			got, why := read(t, registry, c.identity, Record{Value: prefixed(0, c.body)})
			if why == Found && decodeID(got, false) != c.want || why != Found && !strings.Contains(why.String(), fmt.Sprint(c.want)) {
				t.Errorf("%s, resolved %v: %q %v", c.name, resolves, got, why)
			}
		}
	}
}

// With ACLs, Redpanda's registry gives one answer for a schema that is unknown and one that is forbidden.
func TestRegistryThatHidesUnknownIDs(t *testing.T) {
	t.Parallel()
	registry, _ := handling(t, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/schemas/ids/1" {
			known(w, req)
		} else {
			answer(403, `{"error_code":403,"message":"Forbidden (missing required ACLs)"}`)(w, req)
		}
	})
	got := []any{registry.Check(t.Context()), idIn(t, registry, "orders", prefixed(0, "\x02")), idIn(t, registry, "orders", prefixed(8, "\x02"))}
	if want := []any{nil, int64(1), HiddenSchema}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// A value may begin with 1 by chance. Its batch must not wait for a registry that knows no GUIDs.
func TestRegistryWithoutGUIDs(t *testing.T) {
	t.Parallel()
	registry, _ := handling(t, answer(404, `{"error_code":404,"message":"HTTP 404 Not Found"}`))
	if got := idIn(t, registry, "orders", []byte(strings.Repeat("\x01", 20))); got != UnknownSchema {
		t.Error(got)
	}
}

func TestRegistryBehindAProxy(t *testing.T) {
	secure := httptest.NewTLSServer(known)
	defer secure.Close()
	var tunnels atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		tunnels.Add(1)
		far, err := net.Dial("tcp", secure.Listener.Addr().String())
		near, _, hijackErr := http.NewResponseController(w).Hijack()
		if err := cmp.Or(err, hijackErr); err != nil {
			t.Error(err)
			return
		}
		defer far.Close()
		defer near.Close()
		fmt.Fprint(near, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(far, near)
		io.Copy(near, far)
	}))
	defer proxy.Close()
	trust := func(string) (*tls.Config, error) {
		return &tls.Config{ServerName: "127.0.0.1", RootCAs: secure.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}, nil
	}
	// No proxy is used for a loopback address. 0.0.0.0 is none, but leads to this machine, too.
	url := strings.Replace(secure.URL, "127.0.0.1", "0.0.0.0", 1)
	t.Setenv("HTTPS_PROXY", proxy.URL)
	for except, want := range map[string]int32{"other.test": 1, "0.0.0.0": 0} {
		t.Setenv("NO_PROXY", except)
		tunnels.Store(0)
		got := idIn(t, connect(t, RegistryConfig{URLs: []string{url}, TLS: trust}), "", prefixed(0, "\x02"))
		if got != int64(1) || tunnels.Load() != want {
			t.Errorf("NO_PROXY=%s: %v, through %d tunnels", except, got, tunnels.Load())
		}
	}
}

// The registry could be reached directly, but the user has asked for the proxy.
func TestRegistryThatTheProxyCannotReach(t *testing.T) {
	secure := httptest.NewTLSServer(known)
	defer secure.Close()
	trust := func(string) (*tls.Config, error) {
		return &tls.Config{ServerName: "127.0.0.1", RootCAs: secure.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}, nil
	}
	for name, handler := range map[string]http.HandlerFunc{
		"it refuses":   answer(502, ""),
		"it is silent": func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() },
	} {
		var asked atomic.Int32
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			asked.Add(1)
			handler(w, req)
		}))
		t.Setenv("HTTPS_PROXY", proxy.URL)
		t.Setenv("NO_PROXY", "other.test")
		registry := connect(t, RegistryConfig{
			URLs: []string{strings.Replace(secure.URL, "127.0.0.1", "0.0.0.0", 1)}, TLS: trust, Timeout: time.Second,
		})
		got := idIn(t, registry, "", prefixed(0, "\x02"))
		if err, _ := got.(error); !errors.Is(err, ErrRegistry) || asked.Load() == 0 {
			t.Errorf("%s: %v; the proxy was asked %d times", name, got, asked.Load())
		}
		proxy.CloseClientConnections()
		proxy.Close()
	}
}
