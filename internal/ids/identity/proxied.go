package identity

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpproxy"
)

// proxied sends the encrypted requests for one server through HTTPS_PROXY, unless NO_PROXY names their host.
//
// Release 0.3.0 ignores these variables, and they may be set for other hosts. So if one way fails,
// the other one is tried. From then on, the way that worked is tried first.
type proxied struct {
	direct   *http.Transport
	config   func(host string) (*tls.Config, error) // may be nil
	bypassed func()                                 // may be nil
	proxyFor func(*url.URL) (*url.URL, error)

	bypass   atomic.Bool // the direct way worked last
	warnOnce sync.Once
}

func newProxied(direct *http.Transport, cfg *RegistryConfig) *proxied {
	environment := httpproxy.FromEnvironment()
	environment.HTTPProxy = "" // a proxy would see the login
	return &proxied{direct: direct, config: cfg.TLS, bypassed: cfg.Bypassed, proxyFor: environment.ProxyFunc()}
}

// RoundTrip implements http.RoundTripper. The request must have no body.
func (p *proxied) RoundTrip(req *http.Request) (*http.Response, error) {
	proxy, err := p.proxyFor(req.URL)
	if err != nil {
		return nil, err
	}
	if proxy == nil {
		return p.direct.RoundTrip(req)
	}
	tunnel, err := p.tunnel(proxy, req.URL.Hostname())
	if err != nil {
		return nil, err
	}
	first, second := tunnel, p.direct
	bypass := p.bypass.Load()
	firstName, secondName := "through HTTPS_PROXY", "without HTTPS_PROXY"
	if bypass {
		first, second = second, first
		firstName, secondName = secondName, firstName
	}
	resp, firstErr := roundTripHalfTime(first, req)
	if firstErr == nil || req.Context().Err() != nil {
		return resp, firstErr
	}
	resp, err = second.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; %s: %w", firstName, firstErr, secondName, err)
	}
	p.bypass.Store(!bypass)
	if !bypass && p.bypassed != nil {
		p.warnOnce.Do(p.bypassed)
	}
	return resp, nil
}

// tunnel returns a transport for one request. With a proxy, a transport has one fixed TLS
// configuration, but certificates may change.
func (p *proxied) tunnel(proxy *url.URL, host string) (_ *http.Transport, err error) {
	t := &http.Transport{
		Proxy:               http.ProxyURL(proxy),
		DialContext:         p.direct.DialContext,
		TLSHandshakeTimeout: p.direct.TLSHandshakeTimeout,
		DisableKeepAlives:   true,
	}
	if p.config != nil {
		t.TLSClientConfig, err = p.config(host)
	}
	// This is only for a proxy that has TLS itself. The registry's certificates are not for it.
	t.DialTLSContext = (&tls.Dialer{NetDialer: &net.Dialer{Timeout: t.TLSHandshakeTimeout}}).DialContext
	return t, err
}

// roundTripHalfTime makes a request, but gives up if it has no connection after half of its time.
func roundTripHalfTime(t *http.Transport, req *http.Request) (*http.Response, error) {
	deadline, limited := req.Context().Deadline()
	if !limited {
		return t.RoundTrip(req)
	}
	ctx, cancel := context.WithCancelCause(req.Context()) // the body needs it, so it ends with its parent
	timer := time.AfterFunc(time.Until(deadline)/2, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { timer.Stop() }}
	return t.RoundTrip(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
}
