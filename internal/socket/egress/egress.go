// Package egress says which HTTP requests go through HTTPS_PROXY.
package egress

import (
	"errors"
	"net/http"
	"net/url"

	"golang.org/x/net/http/httpproxy"
)

// errUnreadable does not show the value, which may have a password.
var errUnreadable = errors.New("HTTPS_PROXY is not a URL: remove any line end, and write special characters in its password with %, such as %25 for %")

// Proxy is like http.ProxyFromEnvironment, with two exceptions. If HTTPS_PROXY can't be read, its requests fail, and don't go around
// it. Requests without encryption use no proxy, since it would see their login.
func Proxy(req *http.Request) (*url.URL, error) {
	environment := httpproxy.FromEnvironment()
	environment.HTTPProxy = ""
	proxy, err := environment.ProxyFunc()(req.URL)
	if proxy != nil || err != nil || environment.HTTPSProxy == "" {
		return proxy, err
	}
	environment.HTTPSProxy = "any.invalid" // shows whether this request is for the proxy
	if proxy, _ = environment.ProxyFunc()(req.URL); proxy != nil {
		return nil, errUnreadable
	}
	return nil, nil
}
