package identity

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// changing returns a Registry, and a function that replaces its server once all requests have ended.
func changing(t *testing.T, url string, first http.HandlerFunc) (*Registry, func(http.HandlerFunc)) {
	var now atomic.Pointer[http.HandlerFunc]
	now.Store(&first)
	registry := connect(t, RegistryConfig{URLs: []string{url}})
	registry.transport.RegisterProtocol("http", &handled{handler: func(w http.ResponseWriter, req *http.Request) { (*now.Load())(w, req) }})
	return registry, func(next http.HandlerFunc) {
		synctest.Wait()
		now.Store(&next)
	}
}

// With these schemas, the value twoInts has the id 1 or 2.
var (
	idFirst  = record("R", field("id", `"int"`), field("other", `"int"`))
	idSecond = record("R", field("other", `"int"`), field("id", `"int"`))
	twoInts  = prefixed(0, "\x02\x04")
)

// The topic orders has used a schema id. Then the registry goes down, and another topic uses that id.
func TestSecondTopicWhileTheRegistryIsDown(t *testing.T) {
	t.Parallel()
	const plain = "http://127.0.0.1"
	one := withContexts(schemaIn("orders-value", 1, idFirst), schemaIn("copies-value", 1, idFirst))
	two := withContexts(
		schemaIn(":.prod:orders-value", 1, idFirst), schemaIn(":.prod:copies-value", 1, idFirst), schemaIn("refunds-value", 1, idSecond),
	)
	except := func(path string, other http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == path {
				other(w, req)
			} else {
				one(w, req)
			}
		}
	}
	for _, c := range []struct {
		name, url string
		server    http.HandlerFunc
		topic     string
		want      any
	}{
		{"its subject has the id, too", plain, one, "copies", int64(1)},
		{"its subject may be in a new context", plain, one, "refunds", ErrRegistry},
		{"its subject is in the default context, the first one is not", plain, two, "refunds", int64(2)},
		{"its subject is in another context", plain, two, "copies", ErrRegistry},
		{"the URL names a context", plain + "/contexts/.prod", two, "retries", int64(1)},
		{"a registry without contexts", plain, except("/contexts", answer(404, `{"error_code":404}`)), "retries", int64(1)},
		{"a gateway hides the contexts", plain, except("/contexts", answer(404, "Not Found")), "retries", ErrRegistry},
		{"the subjects are forbidden", plain, except("/schemas/ids/1/subjects", answer(403, "")), "copies", ErrRegistry},
	} {
		synctest.Test(t, func(t *testing.T) {
			registry, change := changing(t, c.url, c.server)
			for i := range 2 { // a look during the outage must not make it forget
				if got := idIn(t, registry, "orders", twoInts); got != int64(1) {
					t.Errorf("%s: look %d at the first topic: %v", c.name, i, got)
				}
				change(answer(503, ""))
				time.Sleep(2 * schemaTTL)
			}
			if got := idIn(t, registry, c.topic, twoInts); got != c.want {
				t.Errorf("%s: %v, want %v", c.name, got, c.want)
			}
		})
	}
}

func TestReserveFollowsTheRegistry(t *testing.T) {
	t.Parallel()
	orders := schemaIn("orders-value", 1, idFirst)
	synctest.Test(t, func(t *testing.T) {
		registry, change := changing(t, "http://127.0.0.1", withContexts(orders, schemaIn("moved-value", 1, idFirst)))
		idIn(t, registry, "orders", twoInts)
		change(withContexts(orders, schemaIn("new-value", 1, idFirst), schemaIn(":.prod:moved-value", 1, idSecond)))
		time.Sleep(2 * schemaTTL)
		idIn(t, registry, "orders", twoInts)
		change(answer(503, ""))
		for topic, want := range map[string]any{"new": int64(1), "moved": ErrRegistry} {
			if got := idIn(t, registry, topic, twoInts); got != want {
				t.Errorf("%s: %v, want %v", topic, got, want)
			}
		}
	})
}
