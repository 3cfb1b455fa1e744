package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// ../../publish_test.go tests the rest, with a real registry and Helm.

func TestAddressesAsPeopleTypeThem(t *testing.T) {
	for typed, want := range map[string]string{
		"registry.example.com":                  "registry.example.com/oncegate",
		" registry.example.com/team/ ":          "registry.example.com/team/oncegate",
		"oci://registry.example.com/a/b_c":      "registry.example.com/a/b_c/oncegate",
		"HTTPS://Registry.Example.com/My-Team/": "registry.example.com/my-team/oncegate",
		"docker://registry.example.com:5000/a":  "registry.example.com:5000/a/oncegate",
		"http://registry:5000":                  "registry:5000/oncegate",
		"localhost/team":                        "localhost/team/oncegate",
		"[::1]:5000/team":                       "[::1]:5000/team/oncegate",
	} {
		a, err := parseAddress(typed)
		if err != nil {
			t.Errorf("%s: %v", typed, err)
		} else if a.name(chartRepository) != want || a.repository(chartRepository).Name() != want || a.asksForHTTP != strings.HasPrefix(typed, "http:") {
			t.Errorf("%s is read as %+v", typed, a)
		}
	}
}

func TestWrongAddresses(t *testing.T) {
	for typed, want := range map[string]string{
		" ":                                      "REGISTRY is missing",
		"team":                                   "must begin with the registry's host",
		"team/oncegate":                          "must begin with the registry's host",
		"./dist":                                 "must begin with the registry's host",
		"oci://":                                 "must begin with the registry's host",
		"registry.example.com:port":              "must begin with the registry's host",
		"ftp://registry.example.com":             "Omit ftp://",
		"registry.example.com/oncegate:1.2.3":    "has a tag",
		"registry.example.com//team":             "has a wrong path",
		"registry.example.com/my team":           "has a wrong path",
		"registry.example.com/../team":           "has a wrong path",
		"https://me:s3cret@registry.example.com": "can't have a login",
	} {
		if _, err := parseAddress(typed); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v", typed, err)
		}
	}
}

// nowhere is a transport that sends nothing.
type nowhere struct{}

func (nowhere) RoundTrip(*http.Request) (*http.Response, error) { return nil, http.ErrNotSupported }

func TestPlainHTTPStaysOnThisMachine(t *testing.T) {
	for url, passes := range map[string]bool{
		"https://registry.example.com": true, "http://127.0.0.1:5000": true, "http://localhost:5000": true, "http://[::1]:5000": true,
		"http://registry.example.com": false, "http://10.1.2.3:5000": false,
	} {
		_, err := onlyTLS{nowhere{}}.RoundTrip(httptest.NewRequest(http.MethodGet, url, nil))
		if (err == http.ErrNotSupported) != passes {
			t.Errorf("%s: %v", url, err)
		}
	}
}
