package identity

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

// ErrRegistry is in every error that says that the Schema Registry gave no usable answer.
var ErrRegistry = errors.New("the Schema Registry can't be asked")

// RegistryConfig says how to reach a Schema Registry. The functions may be nil. They are called for
// each request or connection, so that secrets can change.
type RegistryConfig struct {
	URLs    []string // of one registry's servers, tried in turn
	Login   func() (user, password string, err error)
	Token   func() (string, error)
	TLS     func(host string) (*tls.Config, error)
	Timeout time.Duration // for one schema with its references, at each server; 5 seconds if zero
}

const (
	mostSchemaBytes = 4 << 20  // of one answer, and of a schema with its references
	mostReferences  = 100      // of one schema, indirect ones included
	mostCachedBytes = 16 << 20 // counted by the schemas' texts
	mostOtherBytes  = 1 << 20  // for the answers without a schema
	entryBytes      = 1024     // what an entry counts at least
	mostRequests    = 8        // at a time

	// How long an answer holds that may change. An id may be registered later, or reach this server late.
	rememberUnknown = 5 * time.Second
	rememberFailure = time.Second
)

// Registry gets Avro schemas from a Schema Registry, and keeps them. Goroutines may share it.
type Registry struct {
	servers   []*sr.Client
	transport *http.Transport
	timeout   time.Duration
	requests  chan struct{}
	ctx       context.Context // ends with Close
	cancel    context.CancelFunc

	mu      sync.Mutex
	entries map[uint32]*entry
	known   shelf // schemas have room of their own, so garbage can't push them out
	others  shelf
	first   int // the server that answered last
}

// entry is the answer for one id. The other fields are set before done is closed.
type entry struct {
	id     uint32
	done   chan struct{}
	schema *avroType // nil if there is none
	err    error
	until  time.Time // zero if it holds for ever
	bytes  int
}

// shelf has entries in the order in which they came.
type shelf struct {
	entries []*entry
	bytes   int
}

// NewRegistry returns a Registry. It makes no request yet.
func NewRegistry(cfg RegistryConfig) (*Registry, error) {
	if len(cfg.URLs) == 0 {
		return nil, errors.New("the Schema Registry has no URL")
	}
	r := &Registry{
		transport: newTransport(cfg.TLS), timeout: cmp.Or(cfg.Timeout, 5*time.Second),
		requests: make(chan struct{}, mostRequests), entries: make(map[uint32]*entry),
	}
	for _, text := range cfg.URLs {
		if u, err := url.Parse(text); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return nil, errors.New("write the Schema Registry's URL like https://registry.example:8081") // it may hold a password
		}
		server, err := sr.NewClient(sr.URLs(text), sr.UserAgent("oncegate"), sr.PreReq(cfg.authorize),
			sr.HTTPClient(&http.Client{Transport: limited{r.transport}}))
		if err != nil {
			return nil, err
		}
		r.servers = append(r.servers, server)
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r, nil
}

func (cfg *RegistryConfig) authorize(req *http.Request) error {
	if cfg.Login != nil {
		user, password, err := cfg.Login()
		if err != nil {
			return err
		}
		if user != "" || password != "" {
			req.SetBasicAuth(user, password)
		}
	}
	if cfg.Token == nil {
		return nil
	}
	token, err := cfg.Token()
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return err
}

func newTransport(config func(host string) (*tls.Config, error)) *http.Transport {
	t := &http.Transport{IdleConnTimeout: 30 * time.Second, MaxIdleConnsPerHost: mostRequests}
	if config != nil {
		t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(address)
			cfg, err := config(host)
			if err != nil {
				return nil, err
			}
			return (&tls.Dialer{Config: cfg, NetDialer: &net.Dialer{Timeout: time.Minute}}).DialContext(ctx, network, address)
		}
	}
	return t
}

// limited ends an answer that is too long.
type limited struct{ http.RoundTripper }

func (l limited) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := l.RoundTripper.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, mostSchemaBytes)
	}
	return resp, err
}

// Close ends all requests and connections.
func (r *Registry) Close() {
	r.cancel()
	r.transport.CloseIdleConnections()
}

// Check reports whether a server answers as a Schema Registry, and takes the login.
func (r *Registry) Check(ctx context.Context) error {
	return r.ask(ctx, func(ctx context.Context, server *sr.Client) error {
		_, err := server.SchemaByID(ctx, math.MaxInt32) // it needs the same right as any schema
		if isUnknown(err) {
			return nil
		}
		return err
	})
}

// schema returns the schema with this id, nil if the registry has no such Avro schema. Unless
// mayAsk, it looks only at what is known. asked says whether it had to wait for an answer.
func (r *Registry) schema(ctx context.Context, id uint32, mayAsk bool) (schema *avroType, asked bool, err error) {
	if id > math.MaxInt32 {
		return nil, false, nil
	}
	r.mu.Lock()
	e := r.entries[id]
	if e == nil || !e.until.IsZero() && time.Now().After(e.until) {
		if !mayAsk {
			r.mu.Unlock()
			return nil, false, nil
		}
		e = &entry{id: id, done: make(chan struct{})}
		r.entries[id] = e
		go r.fetch(e) // others may wait for it, so it does not end with ctx
	}
	asked = e.bytes == 0
	r.mu.Unlock()
	if asked {
		select {
		case <-e.done:
		case <-ctx.Done():
			return nil, true, fmt.Errorf("%w: %w", ErrRegistry, ctx.Err())
		}
	}
	return e.schema, asked, e.err
}

func (r *Registry) fetch(e *entry) {
	var l loader
	var schema *avroType
	err := r.ask(r.ctx, func(ctx context.Context, server *sr.Client) (err error) {
		l = loader{server: server, seen: make(map[sr.SchemaReference]bool)}
		if schema, err = l.byID(ctx, e.id); errors.Is(err, errUnusable) {
			return nil
		}
		return err
	})

	r.mu.Lock()
	defer r.mu.Unlock()
	defer close(e.done)
	e.schema, e.err, e.bytes = schema, err, entryBytes
	s, most := &r.others, mostOtherBytes
	switch {
	case err != nil:
		e.until = time.Now().Add(rememberFailure)
	case l.bytes == 0:
		e.until = time.Now().Add(rememberUnknown)
	case schema != nil:
		s, most, e.bytes = &r.known, mostCachedBytes, entryBytes+l.bytes
	}
	for s.entries, s.bytes = append(s.entries, e), s.bytes+e.bytes; s.bytes > most; {
		old := s.entries[0]
		s.entries[0], s.entries, s.bytes = nil, s.entries[1:], s.bytes-old.bytes
		if r.entries[old.id] == old {
			delete(r.entries, old.id)
		}
	}
}

// ask puts a question to one server after another, until one answers.
func (r *Registry) ask(ctx context.Context, question func(context.Context, *sr.Client) error) (err error) {
	r.mu.Lock()
	first := r.first
	r.mu.Unlock()
	for i := range r.servers {
		i = (first + i) % len(r.servers)
		if err = r.askOne(ctx, r.servers[i], question); err == nil {
			r.mu.Lock()
			r.first = i
			r.mu.Unlock()
			return nil
		}
	}
	if answer, ok := errors.AsType[*sr.ResponseError](err); ok { // its text may be a whole web page
		status := strings.TrimSpace(fmt.Sprint(answer.StatusCode, " ", http.StatusText(answer.StatusCode)))
		return fmt.Errorf("%w: %s answers %s%s", ErrRegistry, answer.URL, status, advice[answer.StatusCode])
	}
	return fmt.Errorf("%w: %w", ErrRegistry, err)
}

var advice = map[int]string{
	http.StatusUnauthorized: "; check the login",
	http.StatusForbidden:    "; the user needs the right to read schemas",
	http.StatusNotFound:     "; check the URL's path",
}

func (r *Registry) askOne(ctx context.Context, server *sr.Client, question func(context.Context, *sr.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	select {
	case r.requests <- struct{}{}:
		defer func() { <-r.requests }()
		return question(ctx, server)
	case <-ctx.Done():
		return ctx.Err()
	}
}
