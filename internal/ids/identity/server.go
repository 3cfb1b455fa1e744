package identity

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/config/origin"
	"github.com/oncegate/oncegate/internal/progress"
)

// server is one server of a registry.
type server struct {
	url       string
	apicurio  string // the URL below which Apicurio has its APIs; empty for other registries
	client    *http.Client
	authorize func(*http.Request) error
	timeout   time.Duration // for one response

	answers      progress.Watch
	allAnswers   *progress.Watch // of the whole registry
	avoidedUntil atomic.Int64    // in Unix nanoseconds; see avoidedFor
}

// apicurioURL matches the URL of Apicurio's Confluent-compatible API.
var apicurioURL = regexp.MustCompile(`^(.*)/ccompat/v\d+$`)

func newServer(text string, transport http.RoundTripper, authorize func(*http.Request) error) (*server, error) {
	if u, err := url.Parse(text); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, errors.New("write the Schema Registry's URL like https://registry.example:8081") // it may hold a password
	}
	s := &server{url: strings.TrimRight(text, "/"), client: &http.Client{Transport: transport, CheckRedirect: origin.LeaveLogin}, authorize: authorize}
	if m := apicurioURL.FindStringSubmatch(s.url); m != nil {
		s.apicurio = m[1]
	}
	return s, nil
}

// errTooLong means that a response has more than maxSchemaBytes.
var errTooLong = errors.New("its answer is too long")

// get returns the body of a response. If the status is not a success, the error is a *refusal.
func (s *server) get(ctx context.Context, address, accept string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	body, err := s.exchange(ctx, address, accept)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil { // HTTP/2 does not tell that the cause is silence
		return nil, context.Cause(ctx)
	}
	if err == nil || isPermanent(err) { // an error such as 503 brings no queue forward
		s.answers.Note()
		s.allAnswers.Note()
	}
	return body, err
}

// exchange is get without a time limit.
func (s *server) exchange(ctx context.Context, address, accept string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, errors.New("a request has no valid URL") // the error may hold a password
	}
	req.Header.Set("Accept", accept)
	req.Header.Set("User-Agent", "oncegate")
	if err := s.authorize(req); err != nil {
		return nil, err
	}
	resp, err := s.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxSchemaBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", req.URL.Redacted(), err)
	case resp.StatusCode >= 300:
		r := &refusal{url: req.URL.Redacted(), status: resp.StatusCode}
		if last := resp.Request; last != nil && !origin.Same(last.URL, req.URL) {
			r.url += " redirects to " + origin.Of(last.URL) + ", which gets no login, and"
		}
		_ = json.Unmarshal(body, r) // it may be a web page
		return nil, r
	case len(body) > maxSchemaBytes:
		return nil, errTooLong
	}
	return body, nil
}

// refusal is a response that is not a success.
type refusal struct {
	url    string
	status int

	Code    int    `json:"error_code"`
	Message string `json:"message"`
	Name    string `json:"name"` // of Apicurio's exception
}

var advice = map[int]string{
	http.StatusUnauthorized: "; check the login",
	http.StatusForbidden:    "; the user needs the right to read schemas",
	http.StatusNotFound:     "; check the URL's path",
}

func (r *refusal) Error() string {
	status := strings.TrimSpace(fmt.Sprint(r.status, " ", http.StatusText(r.status)))
	return r.url + " answers " + status + advice[r.status]
}

// refusalIn returns the refusal in an error, or a zero one.
func refusalIn(err error) refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return *r
	}
	return refusal{}
}

// isUnknown reports whether the registry itself says that it has no such subject, version or schema.
// Any web server says 404, so the status is not enough.
func isUnknown(err error) bool {
	r := refusalIn(err)
	return r.status == http.StatusNotFound && 40401 <= r.Code && r.Code <= 40403
}

// isNoSuchPath reports whether the registry itself, and not a gateway in front of it, says that it lacks a path.
func isNoSuchPath(err error) bool {
	r := refusalIn(err)
	return r.status == http.StatusNotFound && r.Code != 0
}

// isHidden reports whether Redpanda's registry has accepted the login, but does not show a schema.
// With ACLs, it also responds like this for a schema that does not exist.
func isHidden(err error) bool {
	r := refusalIn(err)
	return r.status == http.StatusForbidden && strings.Contains(r.Message, "missing required ACLs")
}

// isPermanent reports whether a server has refused a request, and would do so again. A rejected
// login is not permanent: it affects all requests, and may work again when a secret is renewed.
func isPermanent(err error) bool {
	status := refusalIn(err).status
	switch status {
	case http.StatusUnauthorized, http.StatusProxyAuthRequired, http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests:
		return false
	}
	return 400 <= status && status < 500
}

func newTransport(config func(host string) (*tls.Config, error), timeout time.Duration) *http.Transport {
	dialer := &net.Dialer{Timeout: timeout} // a dial continues after its request has ended
	t := &http.Transport{
		DialContext:         dialer.DialContext,
		TLSHandshakeTimeout: timeout,
		IdleConnTimeout:     30 * time.Second,
		MaxIdleConnsPerHost: maxRequests,
	}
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

// certificateOnlyFor returns a TLS configuration that shows the client certificate only to the hosts
// of urls. A redirect may lead to others.
func certificateOnlyFor(urls []string, config func(host string) (*tls.Config, error)) func(string) (*tls.Config, error) {
	if config == nil {
		return nil
	}
	return func(host string) (*tls.Config, error) {
		cfg, err := config(host)
		isNamed := slices.ContainsFunc(urls, func(text string) bool {
			u, err := url.Parse(text)
			return err == nil && strings.EqualFold(u.Hostname(), host)
		})
		if isNamed || cfg == nil {
			return cfg, err
		}
		cfg = cfg.Clone()
		cfg.Certificates, cfg.GetClientCertificate = nil, nil
		return cfg, err
	}
}
