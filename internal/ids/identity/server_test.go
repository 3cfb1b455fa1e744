package identity

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestLoginDoesNotFollowARedirect(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization") + r.Header.Get("Referer"); got != "" {
			t.Errorf("another origin got %q", got)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer other.Close()
	named := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusFound))
	defer named.Close()
	r := connect(t, RegistryConfig{URLs: []string{named.URL}, Token: func() (string, error) { return "secret", nil }})
	if err := r.Check(t.Context()); !strings.Contains(fmt.Sprint(err), "redirects to "+other.URL+", which gets no login") {
		t.Errorf("the error: %v", err)
	}
}

func TestCertificateIsOnlyForTheRegistry(t *testing.T) {
	t.Parallel()
	shared := &tls.Config{Certificates: make([]tls.Certificate, 1)}
	config := certificateOnlyFor([]string{"https://registry.example:8081"}, func(string) (*tls.Config, error) { return shared, nil })
	for host, want := range map[string]int{"other.example": 0, "registry.example": 1} {
		if cfg, _ := config(host); len(cfg.Certificates) != want {
			t.Errorf("%s gets %d certificates", host, len(cfg.Certificates))
		}
	}
}
