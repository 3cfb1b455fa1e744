package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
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

// The start, oncegate config and oncegate check kafka agree.
func TestInAPodAnEnforcedRuleNeedsAStore(t *testing.T) {
	t.Parallel()
	clitest.Set(t, inPod, "UPSTREAM_BROKERS=127.0.0.1:1", "IDEMPOTENCY_KEYS=a key enforce")
	for _, args := range [][]string{nil, {"config"}, {"check", "kafka"}} {
		var out strings.Builder
		if code := clitest.Run(t, args, &out, &out); code == 0 || !strings.Contains(out.String(), needsStore) {
			t.Errorf("%q: exit code %d: %s", args, code, &out)
		}
	}
}

const inPod, needsStore = "KUBERNETES_SERVICE_HOST=127.0.0.1", "an enforced rule needs IDEMPOTENCY_STORE"

func TestInAPodAFileCanEnforceOnlyWithAStore(t *testing.T) {
	for store, want := range map[string]string{"": "observe", "memory": "enforce"} {
		t.Run(want, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "rules")
			rewrite(t, file, "a key observe")
			w := startWatched(t, inPod, "POD_WARNINGS=", "IDEMPOTENCY_KEYS_FILE="+file, "IDEMPOTENCY_STORE="+store, "STATE_DIR="+t.TempDir())
			w.hangUp()
			rewrite(t, file, "a key enforce")
			w.hangUp()
			if rules := w.state().Rules; len(rules) != 1 || rules[0].Mode != want || strings.Contains(w.notices(), needsStore) != (store == "") {
				t.Errorf("the rules are %+v, and the page has %s", rules, w.notices())
			}
		})
	}
}
