package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyWhatTheToolchainMendsIsListedApart(t *testing.T) {
	got, err := readFindings(strings.NewReader(`
		{"config": {}}
		{"finding": {"osv": "mended", "fixed_version": "v1.26.9", "trace": [{"module": "stdlib", "function": "F"}]}}
		{"finding": {"osv": "mended", "fixed_version": "v1.26.9", "trace": [{"module": "stdlib", "function": "G"}]}}
		{"finding": {"osv": "newer", "fixed_version": "v1.26.11", "trace": [{"module": "stdlib", "version": "v1.26.8", "function": "F"}]}}
		{"finding": {"osv": "open", "trace": [{"module": "stdlib", "version": "v1.26.8", "function": "F"}]}}
		{"finding": {"osv": "library", "fixed_version": "v1.2.0", "trace": [{"module": "m", "version": "v1.1.0", "function": "F"}]}}
		{"finding": {"osv": "not called", "fixed_version": "v1.2.0", "trace": [{"module": "m"}]}}`), "go1.26.10")
	const want = `{[mended] [library in m v1.1.0, fixed in "v1.2.0" newer in stdlib v1.26.8, fixed in "v1.26.11" open in stdlib v1.26.8, fixed in ""]}`
	if err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v (%v), want %s", got, err, want)
	}
}
