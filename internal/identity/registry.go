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
	// A registry that is set up anew gives the old ids to other schemas.
	rememberSchema = time.Minute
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

// entry is the answer for one id. Registry.mu guards it. done is closed with the first answer.
type entry struct {
	id     uint32
	done   chan struct{}
	schema *avroType // nil if there is none
	err    error
	until  time.Time // zero while a request is under way
	bytes  int       // 0 before the first answer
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
	timeout := cmp.Or(cfg.Timeout, 5*time.Second)
	r := &Registry{
		transport: newTransport(cfg.TLS, timeout), timeout: timeout,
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

func newTransport(config func(host string) (*tls.Config, error), timeout time.Duration) *http.Transport {
	dialer := &net.Dialer{Timeout: timeout} // a dial goes on when its request has ended
	t := &http.Transport{DialContext: dialer.DialContext, TLSHandshakeTimeout: timeout, IdleConnTimeout: 30 * time.Second, MaxIdleConnsPerHost: mostRequests}
	if config != nil {
		t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(address)
			cfg, err := config(host)
			if err != nil {
				return nil, err
			}
			return (&tls.Dialer{Config: cfg, NetDialer: dialer}).DialContext(ctx, network, address)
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
	defer r.mu.Unlock()
	e, now := r.entries[id], time.Now()
	switch old := e != nil && !e.until.IsZero() && now.After(e.until); {
	case old && e.schema != nil:
		e.until = time.Time{}
		go r.refresh(e)
	case (e == nil || old) && !mayAsk:
		return nil, false, nil
	case e == nil || old:
		e = &entry{id: id, done: make(chan struct{})}
		r.entries[id] = e
		go r.fetch(e) // others may wait for it, so it does not end with ctx
	}
	if asked = e.bytes == 0; asked {
		r.mu.Unlock()
		select {
		case <-e.done:
		case <-ctx.Done():
		}
		if r.mu.Lock(); e.bytes == 0 {
			return nil, true, fmt.Errorf("%w: %w", ErrRegistry, ctx.Err())
		}
	}
	return e.schema, asked, e.err
}

// load asks for a schema. bytes is the length of its text, 0 if the registry does not know it.
func (r *Registry) load(id uint32) (schema *avroType, bytes int, err error) {
	err = r.ask(r.ctx, func(ctx context.Context, server *sr.Client) (err error) {
		l := loader{server: server, seen: make(map[sr.SchemaReference]bool)}
		schema, err = l.byID(ctx, id)
		if bytes = l.bytes; errors.Is(err, errUnusable) {
			return nil
		}
		return err
	})
	return schema, bytes, err
}

// refresh asks for a known schema again. It stays unless the registry has another one: producers
// go on with a schema that was deleted.
func (r *Registry) refresh(e *entry) {
	schema, bytes, err := r.load(e.id)
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.until = time.Now().Add(rememberSchema); err == nil && bytes > 0 {
		e.schema = schema
	}
}

func (r *Registry) fetch(e *entry) {
	schema, bytes, err := r.load(e.id)
	r.mu.Lock()
	defer r.mu.Unlock()
	defer close(e.done)
	e.schema, e.err, e.bytes = schema, err, entryBytes
	s, most, remember := &r.others, mostOtherBytes, rememberSchema
	switch {
	case err != nil:
		remember = rememberFailure
	case bytes == 0:
		remember = rememberUnknown
	case schema != nil:
		s, most, e.bytes = &r.known, mostCachedBytes, entryBytes+bytes
	}
	e.until = time.Now().Add(remember)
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
