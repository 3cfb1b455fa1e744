package config

import "testing"

func TestTheOptionForMSETEX(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{ // "" for a fault
		"redis://a:1":                      "redis://a:1",
		"redis://a:1?msetex=off":           "redis://a:1",
		"redis://a:1?msetex=on":            "redis://a:1?msetex=on",
		"valkey://a:1/2?MSETEX=True":       "redis://a:1/2?msetex=on",
		"redis://a:1?msetex=1&master=m":    "redis://a:1?master=m&msetex=on",
		"redis://a:1?cluster=on&msetex=on": "redis://a:1?cluster=on&msetex=on",
		"redis://a:1?master=m?msetex=on":   "",
		"redis://a:1?msetex":               "",
		"redis://a:1?msetex=maybe":         "",
		"redis://a:1?msetex=on&msetex=off": "",
		"redis://a:1?msetx=on":             "",
	} {
		var store IDStore
		err := store.UnmarshalText([]byte(given))
		if (err != nil) != (want == "") || err == nil && store.text() != want {
			t.Errorf("%s: %s, %v", given, store.text(), err)
		}
	}
}
