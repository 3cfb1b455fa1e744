package cli

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/inject"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// A sidecar repeats the injector's warnings in its log and on its page.
func TestWarningsAboutThePod(t *testing.T) {
	t.Parallel()
	w := startWatched(t, "POD_WARNINGS=container app uses port 9191\nthe pod loses its QoS class")
	page := w.notices()
	if !strings.Contains(page, "uses port 9191") || !strings.Contains(page, "QoS class") || w.logs.FilterMessageSnippet("the injector has warned").Len() != 2 {
		t.Errorf("the page has %s, the log %v", page, w.logs.All())
	}
}

func TestOnlyAnIgnoredAnnotationLeavesAPodUnprotected(t *testing.T) {
	t.Parallel()
	for warning, want := range map[string]notice.Level{
		"so that the pod keeps its QoS class Guaranteed, the sidecar gets 250m of cpu":       notice.Info,
		"istio-proxy is not a native sidecar":                                                notice.Info,
		"annotation Oncegate.io/env.IDEMPOTENCY_KEYS has no effect: write oncegate.io/ in …": notice.NotProtected,
	} {
		t.Run(warning, func(t *testing.T) {
			if got := startWatched(t, "POD_WARNINGS="+warning).levelOf(notice.PodWarned); got != want {
				t.Errorf("its level is %q", got)
			}
		})
	}
}

// levelOf returns the level of a notice on the page, or "".
func (w *watched) levelOf(kind *notice.Kind) notice.Level {
	for _, n := range w.state().Notices {
		if n.What == kind.Text {
			return n.Level
		}
	}
	return ""
}

// The sidecar knows its rules and its store, also where the injector could only guess.
func TestIDsOfAPod(t *testing.T) {
	t.Parallel()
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
