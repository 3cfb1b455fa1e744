package main

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/inject"
)

// A sidecar repeats the injector's warnings in its log and on its page.
func TestWarningsAboutThePod(t *testing.T) {
	w := startWatched(t, "POD_WARNINGS=container app uses port 9191\nthe pod loses its QoS class")
	page := w.notices()
	if !strings.Contains(page, "uses port 9191") || !strings.Contains(page, "QoS class") || w.logs.FilterMessageSnippet("the injector has warned").Len() != 2 {
		t.Errorf("the page has %s, the log %v", page, w.logs.All())
	}
}

// The sidecar knows its rules and its store, also where the injector could only guess.
func TestIDsOfAPod(t *testing.T) {
	const guess = "POD_WARNINGS=if IDEMPOTENCY_KEYS_FILE has a rule with enforce, " + inject.OwnIDs
	for name, c := range map[string]struct {
		settings []string
		warns    bool
	}{
		"rules from a ConfigMap": {[]string{"POD_WARNINGS=", "IDEMPOTENCY_KEYS=a key enforce"}, true},
		"a right guess":          {[]string{guess, "IDEMPOTENCY_KEYS=a key enforce"}, true},
		"only observed":          {[]string{guess, "IDEMPOTENCY_KEYS=a key observe"}, false},
		"a store from a Secret":  {[]string{guess, "IDEMPOTENCY_KEYS=a key enforce", "IDEMPOTENCY_STORE=redis://127.0.0.1:1"}, false},
		"no sidecar":             {[]string{"IDEMPOTENCY_KEYS=a key enforce"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := startWatched(t, c.settings...)
			want := 0
			if c.warns {
				want = 1
			}
			if page := w.notices(); strings.Count(page, "each pod has") != want || w.logs.FilterMessageSnippet("each pod has").Len() != want {
				t.Errorf("the page has %s, the log %v", page, w.logs.All())
			}
		})
	}
}
