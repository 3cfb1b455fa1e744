package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// This registry has tokens, and tells only those who may push that a repository does not exist.
func TestFirstVersionInANewRepository(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch token := r.Header.Get("Authorization"); {
		case r.URL.Path == "/token":
			fmt.Fprintf(w, `{"token": %q}`, r.FormValue("scope"))
		case token == "":
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token",service="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		case strings.Contains(token, "/ours/") && strings.Contains(token, "push"):
			w.WriteHeader(http.StatusNotFound)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer server.Close()
	for path, mayPush := range map[string]bool{"/teams/ours": true, "/teams/theirs": false} {
		address, err := parseAddress(server.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		r, err := connect(address)
		if err != nil {
			t.Fatal(err)
		}
		// A refusal must not pass for a free version.
		if found, err := r.find(chartRepository, "1.2.3"); found != nil || (err == nil) != mayPush {
			t.Errorf("%s: %v, %v", path, found, err)
		}
	}
}
