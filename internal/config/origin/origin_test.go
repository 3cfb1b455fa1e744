package origin

import (
	"net/url"
	"testing"
)

func TestSame(t *testing.T) {
	t.Parallel()
	first, _ := url.Parse("https://idp.example/token")
	for text, want := range map[string]bool{
		"https://IDP.example:443/v2/token": true,
		"http://idp.example/token":         false,
		"http://idp.example:443/token":     false,
		"https://idp.example:8443/token":   false,
		"https://eu.idp.example/token":     false,
	} {
		next, _ := url.Parse(text)
		if Same(first, next) != want {
			t.Errorf("%s: want %t", text, want)
		}
	}
}
