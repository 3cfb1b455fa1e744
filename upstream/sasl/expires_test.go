package sasl

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// The answer has the form of Google's local server for Managed Kafka.
func TestTokenThatExpiresInAFraction(t *testing.T) {
	t.Parallel()
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"access_token": "a.b.c", "token_type": "Bearer", "expires_in": 3598.999871}`)
	}))
	defer endpoint.Close()
	before := time.Now()
	token, expires, err := tokenFromEndpoint(endpoint.URL, "unused", FixedSecret("unused"), nil)(t.Context())
	if err != nil || token != "a.b.c" || expires.Before(before.Add(3598*time.Second)) || time.Until(expires) > time.Hour {
		t.Errorf("%q until %v, %v", token, expires, err)
	}
}
