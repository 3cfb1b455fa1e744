package identity

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
)

var plainSchema = record("R", field("id", `"int"`))

func newFake(t *testing.T, opts ...srfake.Option) *srfake.Registry {
	fake := srfake.New(opts...)
	t.Cleanup(fake.Close)
	return fake
}

func connect(t *testing.T, cfg RegistryConfig) *Registry {
	t.Helper()
	if cfg.Timeout == 0 {
		cfg.Timeout = time.Minute
	}
	r, err := NewRegistry(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// registryWith returns a Registry whose server has these schemas. Their ids count from 1.
func registryWith(t *testing.T, schemas ...string) *Registry {
	fake := newFake(t)
	for i, text := range schemas {
		fake.SeedSchema(fmt.Sprint("s", i), 1, i+1, sr.Schema{Schema: text})
	}
	return connect(t, RegistryConfig{URLs: []string{fake.URL()}})
}

// handled is a transport without a network, so that it works with synctest's clock.
type handled struct {
	handler  http.HandlerFunc
	requests atomic.Int32
}

func (h *handled) RoundTrip(req *http.Request) (*http.Response, error) {
	h.requests.Add(1)
	w := httptest.NewRecorder()
	if h.handler(w, req); req.Context().Err() != nil {
		return nil, req.Context().Err()
	}
	return w.Result(), nil
}

func handling(t *testing.T, handler http.HandlerFunc) (*Registry, *handled) {
	r, h := connect(t, RegistryConfig{URLs: []string{"http://127.0.0.1"}}), &handled{handler: handler}
	r.transport.RegisterProtocol("http", h)
	return r, h
}

func answer(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

var (
	known   = answer(200, fmt.Sprintf(`{"schema":%q}`, plainSchema))
	unknown = answer(404, `{"error_code":40403,"message":"Schema not found"}`)
)

// look reads a record that names the schema with this index.
func look(ctx context.Context, r *Reader, schema int) (Why, error) {
	id, _ := Of("avro:id")
	_, lack, err := r.Read(ctx, id, &Record{Value: prefixed(schema, "\x02")})
	return lack.Why, err
}

func TestRegistryFollowsReferences(t *testing.T) {
	t.Parallel()
	fake := newFake(t)
	key := sr.SchemaReference{Name: "common.Key", Subject: "common/key", Version: 1}
	fake.SeedSchema(key.Subject, 1, 11, sr.Schema{Schema: record("common.Key", field("id", `"long"`))})
	fake.SeedSchema(key.Subject, 2, 12, sr.Schema{Schema: record("common.Key", field("new", `"int"`), field("id", `"long"`))})
	fake.SeedSchema("meta", 1, 13, sr.Schema{Schema: record("common.Meta", field("key", `"Key"`)), References: []sr.SchemaReference{key}})
	fake.SeedSchema("order", 1, 1, sr.Schema{
		Schema:     record("shop.Order", field("customer", `"common.Key"`), field("meta", `["null","common.Meta"]`)),
		References: []sr.SchemaReference{{Name: "common.Meta", Subject: "meta", Version: 1}, key},
	})
	// One topic with several types of events.
	fake.SeedSchema("any", 1, 2, sr.Schema{Schema: `["common.Key","shop.Order"]`, References: []sr.SchemaReference{key, {Name: "shop.Order", Subject: "order", Version: 1}}})
	classes(t, connect(t, RegistryConfig{URLs: []string{fake.URL()}}), "avro:meta.key.id",
		[]Record{{Value: prefixed(0, "\x02\x02\x0e")}, {Value: prefixed(1, "\x02\x04\x02\x0e")}}, []Record{{Value: prefixed(0, "\x02\x02\x10")}})
}

func TestRegistryLoginTLSAndSecondServer(t *testing.T) {
	t.Parallel()
	secure := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if user, password, _ := req.BasicAuth(); user+":"+password == "me:s3cret" || req.Header.Get("Authorization") == "Bearer t0ken" {
			known(w, req)
		} else {
			answer(401, "<html>")(w, req)
		}
	}))
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	failing := httptest.NewServer(answer(503, ""))
	defer failing.Close()
	trust := func(host string) (*tls.Config, error) {
		return &tls.Config{ServerName: host, RootCAs: secure.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}, nil
	}
	login := func(password string) func() (string, string, error) {
		return func() (string, string, error) { return "me", password, nil }
	}
	with := func(login string) []string { return []string{strings.Replace(secure.URL, "//", "//"+login, 1)} }
	for i, c := range []struct {
		cfg  RegistryConfig
		want string
	}{
		{RegistryConfig{URLs: with(""), TLS: trust, Login: login("s3cret")}, ""},
		{RegistryConfig{URLs: with("me:s3cret@"), TLS: trust}, ""},
		{RegistryConfig{URLs: with(""), TLS: trust, Token: func() (string, error) { return "t0ken", nil }}, ""},
		{RegistryConfig{URLs: []string{failing.URL, secure.URL}, TLS: trust, Login: login("s3cret")}, ""},
		{RegistryConfig{URLs: with(""), TLS: trust, Login: login("s3cret!")}, "401 Unauthorized; check the login"},
		{RegistryConfig{URLs: with("you:s3cret@"), TLS: trust}, "401 Unauthorized; check the login"},
		{RegistryConfig{URLs: with("me:s3cret@")}, "certificate"},
	} {
		r := connect(t, c.cfg)
		why, err := look(t.Context(), &Reader{Registry: r}, 0)
		for _, err := range []error{err, r.Check(t.Context())} {
			if text := fmt.Sprint(err); why != Found || errors.Is(err, ErrRegistry) != (c.want != "") || !strings.Contains(text, c.want) || strings.Contains(text, "s3cret") {
				t.Errorf("case %d: %v, %v", i, why, err)
			}
		}
	}
	for _, url := range []string{"registry:8081", "ftp://registry", "http://me:s3cret@%"} {
		if _, err := NewRegistry(RegistryConfig{URLs: []string{url}}); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v", url, err)
		}
	}
}

// Only the registry's own word makes a record one without an id. Anything else is an error.
func TestRegistryAnswers(t *testing.T) {
	t.Parallel()
	refers := func(other http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, req *http.Request) {
			if strings.HasPrefix(req.URL.Path, "/subjects/") {
				other(w, req)
			} else {
				answer(200, `{"schema":"\"R\"","references":[{"name":"R","subject":"r","version":1}]}`)(w, req)
			}
		}
	}
	for name, c := range map[string]struct {
		handler http.HandlerFunc
		want    Why
		fails   bool
		again   time.Duration // when it is asked again
	}{
		"known":             {known, Found, false, schemaTTL},
		"unknown":           {unknown, UnknownSchema, false, unknownTTL},
		"Protobuf":          {answer(200, `{"schemaType":"PROTOBUF","schema":"message M {}"}`), UnusableSchema, false, schemaTTL},
		"invalid":           {answer(200, `{"schema":"{"}`), UnusableSchema, false, schemaTTL},
		"too long":          {answer(200, `{"schema":"`+strings.Repeat(" ", maxSchemaBytes)+`"}`), UnusableSchema, false, schemaTTL},
		"a reference":       {refers(known), Found, false, schemaTTL},
		"a lost reference":  {refers(answer(404, `{"error_code":40401}`)), UnknownSchema, false, unknownTTL},
		"a failed one":      {refers(answer(500, "")), Found, true, failureTTL},
		"a circle":          {refers(answer(200, `{"schema":"\"R\"","references":[{"name":"R","subject":"r","version":1}]}`)), UnusableSchema, false, schemaTTL},
		"a wrong path":      {answer(404, `{"error_code":404,"message":"HTTP 404 Not Found"}`), Found, true, failureTTL},
		"a web page":        {answer(200, "<html>"), Found, true, failureTTL},
		"another service":   {answer(200, "{}"), Found, true, failureTTL},
		"forbidden":         {answer(403, `{"error_code":40301}`), Found, true, failureTTL},
		"too many requests": {answer(429, ""), Found, true, failureTTL},
		"down":              {answer(503, ""), Found, true, failureTTL},
		"silent":            {func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() }, Found, true, failureTTL},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, h := handling(t, c.handler)
			asks := func() bool {
				before := h.requests.Load()
				if why, err := look(t.Context(), &Reader{Registry: r}, 0); why != c.want || errors.Is(err, ErrRegistry) != c.fails {
					t.Errorf("%s: %v, %v", name, why, err)
				}
				synctest.Wait()
				return h.requests.Load() > before
			}
			first, second := asks(), asks()
			time.Sleep(c.again + 1)
			if third := asks(); !first || second || !third {
				t.Errorf("%s: it was asked: %t, %t, %t", name, first, second, third)
			}
		})
	}
}

// A registry that is set up anew gives the old ids to other schemas. With the old schema, another
// field would be taken for the id. But nobody waits for the second look, and a failure changes nothing.
func TestRegistryLooksAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var now atomic.Pointer[http.HandlerFunc]
		r, _ := handling(t, func(w http.ResponseWriter, req *http.Request) { (*now.Load())(w, req) })
		other := answer(200, fmt.Sprintf(`{"schema":%q}`, record("R", field("customer", `"int"`))))
		silent := func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() }
		for i, c := range []struct {
			handler http.HandlerFunc
			want    Why
		}{{known, Found}, {silent, Found}, {answer(503, ""), Found}, {unknown, Found}, {other, Found}, {other, Missing}} {
			now.Store(&c.handler)
			began := time.Now()
			if why, err := look(t.Context(), &Reader{Registry: r}, 0); why != c.want || err != nil || time.Since(began) > 0 {
				t.Errorf("step %d: %v, %v, after %v", i, why, err, time.Since(began))
			}
			time.Sleep(3 * schemaTTL)
		}
	})
}

func TestRegistryIsAskedOnceForManyWaiters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		open := make(chan struct{})
		r, h := handling(t, func(w http.ResponseWriter, req *http.Request) { <-open; known(w, req) })
		// The first one gives up. That must not fail the others.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := look(ctx, &Reader{Registry: r}, 0); !errors.Is(err, ErrRegistry) {
			t.Error(err)
		}
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				if why, err := look(t.Context(), &Reader{Registry: r}, 0); why != Found || err != nil {
					t.Error(why, err)
				}
			})
		}
		synctest.Wait()
		close(open)
		if all.Wait(); h.requests.Load() != 1 {
			t.Errorf("%d requests", h.requests.Load())
		}
	})
}

func TestGarbageCostsFewRequestsAndLittleMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, h := handling(t, func(w http.ResponseWriter, req *http.Request) {
			if strings.HasSuffix(req.URL.Path, "/1") {
				known(w, req)
			} else {
				unknown(w, req)
			}
		})
		look(t.Context(), &Reader{Registry: r}, 0)
		reader := Reader{Registry: r}
		for schema := 1; schema < 1000; schema++ {
			if why, err := look(t.Context(), &reader, schema); why != UnknownSchema || err != nil {
				t.Fatal(why, err)
			}
		}
		if why, _ := look(t.Context(), &reader, 0); why != Found || h.requests.Load() != 1+maxUnknown {
			t.Errorf("after %d requests, a known schema's id %v", h.requests.Load(), why)
		}
		for schema := range 2 * maxOtherBytes / entryBytes {
			look(t.Context(), &Reader{Registry: r}, 1000+schema)
		}
		if len(r.entries) > 1+maxOtherBytes/entryBytes || r.entries[schemaID{number: 1}] == nil {
			t.Errorf("%d entries, and the known one is %v", len(r.entries), r.entries[schemaID{number: 1}])
		}
	})
}

func TestAvroWithoutARegistry(t *testing.T) {
	t.Parallel()
	if why, err := look(t.Context(), new(Reader), 0); !errors.Is(err, ErrRegistry) {
		t.Error(why, err)
	}
}
