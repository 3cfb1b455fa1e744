package oauth

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"
)

// Expiry returns the exp claim of a JSON Web Token (RFC 7519), and zero for other tokens. It
// doesn't check the signature; the broker does.
func Expiry(token string) time.Time {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return time.Time{}
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return time.Time{}
	}
	var claims struct {
		Expires float64 `json:"exp"`
	}
	if json.Unmarshal(payload, &claims) != nil || claims.Expires <= 0 {
		return time.Time{}
	}
	return time.Unix(int64(claims.Expires), 0)
}

// wholeSeconds lets package oauth2 read a response whose expires_in has a fraction. Google's local
// server for Managed Kafka sends such responses, and Kafka's own clients accept them.
type wholeSeconds struct{ transport http.RoundTripper }

var fraction = regexp.MustCompile(`("expires_in"\s*:\s*"?\d+)\.\d+`)

// RoundTrip implements http.RoundTripper.
func (w wholeSeconds) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := w.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20)) // the package reads no more
	if err != nil {
		return nil, err
	}
	body = fraction.ReplaceAll(body, []byte("$1"))
	resp.Body = io.NopCloser(bytes.NewReader(body))
	resp.ContentLength = int64(len(body))
	return resp, nil
}
