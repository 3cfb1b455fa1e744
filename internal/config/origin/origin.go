// Package origin keeps credentials from following an HTTP redirect. An origin is a scheme, a host
// and a port (RFC 6454). Go's client compares only the hosts, and repeats a request's body anywhere.
package origin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// Same reports whether two URLs have the same origin.
func Same(a, b *url.URL) bool {
	return a.Scheme == b.Scheme && strings.EqualFold(a.Hostname(), b.Hostname()) && port(a) == port(b)
}

func port(u *url.URL) string {
	if u.Scheme == "https" {
		return cmp.Or(u.Port(), "443")
	}
	return cmp.Or(u.Port(), "80")
}

// Of returns a URL's origin, for a message.
func Of(u *url.URL) string { return fmt.Sprintf("%.10s://%.260s", u.Scheme, u.Host) }

// Stay is a CheckRedirect for http.Client. It refuses a redirect to another origin.
func Stay(next *http.Request, earlier []*http.Request) error {
	if !Same(next.URL, earlier[0].URL) {
		return fmt.Errorf("it redirects to %s, which must not get the credentials; if you trust that server, name it in the URL", Of(next.URL))
	}
	return limit(earlier)
}

// LeaveLogin is a CheckRedirect for requests without a body. It follows a redirect to another
// origin, but without the login.
func LeaveLogin(next *http.Request, earlier []*http.Request) error {
	if !Same(next.URL, earlier[0].URL) {
		next.Header.Del("Authorization")
		next.Header.Del("Referer") // a URL's path may hold a key
	}
	return limit(earlier)
}

// limit ends a loop of redirects, as Go's own policy does.
func limit(earlier []*http.Request) error {
	if len(earlier) >= 10 {
		return errors.New("stopped after 10 redirects")
	}
	return nil
}
