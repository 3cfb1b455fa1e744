package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
)

// logIn gives Docker's credentials one login, under a key.
func logIn(t *testing.T, key string) {
	t.Helper()
	folder := t.TempDir()
	t.Setenv("DOCKER_CONFIG", folder)
	text := fmt.Sprintf(`{"auths": {%q: {"auth": "dTpw"}}}`, key) // u:p
	if err := os.WriteFile(filepath.Join(folder, "config.json"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// This test only reads files.
func TestNamesOfDockerHub(t *testing.T) {
	hub := []string{"docker.io", "index.docker.io", "registry-1.docker.io"}
	isFound := func(host string) bool {
		a, err := parseAddress(host + "/me")
		if err != nil {
			t.Fatal(err)
		}
		login, err := logins.Resolve(a.repository(chartRepository))
		if err != nil {
			t.Fatal(err)
		}
		got, err := login.Authorization()
		return err == nil && got.Username == "u" && got.Password == "p"
	}
	for _, key := range append(hub, authn.DefaultAuthKey) {
		logIn(t, key)
		for _, host := range hub {
			if !isFound(host) {
				t.Errorf("the login under %s is not found for %s", key, host)
			}
		}
		if isFound("registry.example.com") {
			t.Errorf("another registry gets the login under %s", key)
		}
	}
	logIn(t, "registry.example.com")
	for _, host := range hub {
		if isFound(host) {
			t.Errorf("%s gets the login of another registry", host)
		}
		// Only for this name does Helm keep the login where Docker looks for it.
		a, _ := parseAddress(host + "/me")
		if advice := (&registry{address: a}).howToLogIn(); !strings.Contains(advice, "helm registry login docker.io ") {
			t.Errorf("%s: %s", host, advice)
		}
	}
}

// The registry or its token service refuses a login, before the build or after it.
func TestExpiredLogin(t *testing.T) {
	for _, challenge := range []string{`Basic realm="test"`, `Bearer realm="http://HOST/token",service="test"`} {
		for _, code := range []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusBadRequest} {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Authorization") != "" {
					w.WriteHeader(code)
					return
				}
				w.Header().Set("WWW-Authenticate", strings.ReplaceAll(challenge, "HOST", r.Host))
				w.WriteHeader(http.StatusUnauthorized)
			}))
			defer server.Close()
			host := server.Listener.Addr().String()
			logIn(t, host)
			a, err := parseAddress(server.URL + "/team")
			if err != nil {
				t.Fatal(err)
			}
			r := release{version: "1.2.3"}
			if r.registry, err = connect(a); err != nil {
				t.Fatal(err)
			}
			_, notFound := r.registry.find(chartRepository, r.tag())
			for step, err := range map[string]error{
				"check": r.registry.mayPush(chartRepository),
				"find":  notFound,
				"write": r.write(chartRepository, r.tag(), false, &chart{manifest: []byte("{}")}),
			} {
				if err == nil || strings.Contains(err.Error(), "docker login "+host) == (code == http.StatusBadRequest) {
					t.Errorf("%s, %d, %s: %v", challenge, code, step, err)
				}
			}
		}
	}
}
