// Package oauth gets tokens from an OAuth 2 endpoint.
package oauth

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/config/origin"
	"github.com/oncegate/oncegate/internal/config/secrets"
	"github.com/oncegate/oncegate/internal/socket/egress"
)

// Endpoint gives tokens by the client credentials grant (RFC 6749, section 4.4).
type Endpoint struct {
	URL          string
	ClientID     string
	ClientSecret func() (string, error) // called for each token
	Scopes       []string
	Audience     string        // empty for none
	TLS          *certs.Client // nil for the system's CAs
}

// Token returns a new token. If expires is zero, the time is not known.
func (e *Endpoint) Token(ctx context.Context) (_ string, expires time.Time, _ error) {
	secret, err := e.ClientSecret()
	if err != nil {
		return "", time.Time{}, fmt.Errorf("the client secret can't be read: %w", err)
	}
	transport, err := e.transport()
	if err != nil {
		return "", time.Time{}, err
	}
	cfg := clientcredentials.Config{ClientID: e.ClientID, ClientSecret: secret, TokenURL: e.URL, Scopes: e.Scopes}
	if e.Audience != "" {
		cfg.EndpointParams = url.Values{"audience": {e.Audience}}
	}
	client := &http.Client{Transport: wholeSeconds{transport}, CheckRedirect: origin.Stay}
	token, err := cfg.Token(context.WithValue(ctx, oauth2.HTTPClient, client))
	if err != nil {
		remark := secrets.Remark("the client secret", secret)
		if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
			remark = "; name the endpoint's CA in UPSTREAM_SASL_OAUTH_CA_FILE"
		}
		return "", time.Time{}, fmt.Errorf("no token from UPSTREAM_SASL_TOKEN_URL: %w%s", e.printable(err, secret), remark)
	}
	if token.Expiry.IsZero() {
		return token.AccessToken, Expiry(token.AccessToken), nil
	}
	return token.AccessToken, token.Expiry, nil
}

// maxErrorBytes limits the text of an error, which may contain a whole web page.
const maxErrorBytes = 500

// printable returns an error without secrets, and short enough for a log. The error contains the
// endpoint's response, which may repeat the request.
func (e *Endpoint) printable(err error, secret string) error {
	header := base64.RawStdEncoding.EncodeToString([]byte(url.QueryEscape(e.ClientID) + ":" + url.QueryEscape(secret)))
	err = secrets.Scrubbed(err, append(secretParts(e.URL), header, secret)...)
	if short := input.Excerpt(err.Error(), maxErrorBytes); short != err.Error() {
		return errors.New(short)
	}
	return err
}

// transport returns a transport for one token, since the file of the CAs may change.
func (e *Endpoint) transport() (_ http.RoundTripper, err error) {
	t := &http.Transport{Proxy: egress.Proxy, DisableKeepAlives: true}
	if e.TLS != nil {
		t.TLSClientConfig, err = e.TLS.Config("") // the transport sets the name
	}
	return t, err
}

// secretParts returns which parts of a URL must not appear in an error: all but the host. Some
// providers put a key into the path or the query.
func secretParts(text string) (secrets []string) {
	secrets = []string{text}
	if u, err := url.Parse(text); err == nil {
		secrets = append(secrets, u.RequestURI(), u.Path, u.EscapedPath())
		for _, values := range u.Query() {
			secrets = append(secrets, values...)
		}
	}
	return slices.DeleteFunc(secrets, func(s string) bool { return s == "/" })
}
