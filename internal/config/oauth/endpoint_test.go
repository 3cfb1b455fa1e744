package oauth

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

const clientSecret = "S3cr3t/+&"

func endpointAt(address string) *Endpoint {
	return &Endpoint{URL: address, ClientID: "app", ClientSecret: func() (string, error) { return clientSecret, nil }}
}

func TestSecretDoesNotFollowARedirect(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("another origin got a request")
	}))
	defer other.Close()
	mux := http.NewServeMux()
	mux.Handle("/away", http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	mux.Handle("/moved", http.RedirectHandler("/token", http.StatusTemporaryRedirect))
	mux.HandleFunc("/token", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"access_token":"t"}`)
	})
	named := httptest.NewServer(mux)
	defer named.Close()

	_, _, err := endpointAt(named.URL + "/away").Token(t.Context())
	if !strings.Contains(fmt.Sprint(err), "it redirects to "+other.URL) {
		t.Errorf("a redirect to another origin: %v", err)
	}
	if token, _, err := endpointAt(named.URL + "/moved").Token(t.Context()); token != "t" {
		t.Errorf("a redirect within the origin: %v", err)
	}
}

func TestErrorPageIsShortAndHasNoSecret(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(http.StatusUnauthorized)
		header := base64.StdEncoding.EncodeToString([]byte("app:" + url.QueryEscape(clientSecret)))
		fmt.Fprint(w, "denied: ", header, " ", r.FormValue("client_secret"), "\x1b[2J", strings.Repeat("x", 300_000))
	}))
	defer server.Close()
	_, _, err := endpointAt(server.URL).Token(t.Context())
	text := fmt.Sprint(err)
	if len(text) > 1000 || !strings.Contains(text, "401") || strings.Count(text, "[redacted]") != 2 || strings.Contains(text, "\x1b") {
		t.Errorf("%d bytes: %.300q", len(text), text)
	}
}
