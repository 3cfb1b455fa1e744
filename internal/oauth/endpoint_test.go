package oauth

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

const clientSecret = "S3cr3t/+&"

func endpointAt(url string) *Endpoint {
	return &Endpoint{URL: url, ClientID: "app", ClientSecret: func() (string, error) { return clientSecret, nil }}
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
