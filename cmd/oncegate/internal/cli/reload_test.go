package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// watched is an Oncegate whose log and status page a test looks at.
type watched struct {
	t     *testing.T
	admin string
	logs  *observer.ObservedLogs
}

// startWatched starts one without Kafka.
func startWatched(t *testing.T, settings ...string) *watched {
	return startWatchedBefore(t, "127.0.0.1:1", settings...)
}

func startWatchedBefore(t *testing.T, broker string, settings ...string) *watched {
	cfg := podSettings(t, append(settings, "UPSTREAM_BROKERS="+broker)...)
	core, logs := observer.New(zap.InfoLevel)
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- serve(ctx, clitest.Environ(t), cfg, zap.New(core)) }()
	t.Cleanup(func() { stop(); <-served })
	wait.Until(t, "it has started", func() bool { return logs.FilterMessageSnippet("a restart of Oncegate").Len() > 0 })
	return &watched{t, string(cfg.AdminAddress), logs}
}

func (w *watched) state() (state telemetry.State) {
	w.t.Helper()
	r, err := http.Get("http://" + w.admin + "/api/state")
	if err != nil {
		w.t.Fatal(err)
	}
	defer r.Body.Close()
	if err := json.NewDecoder(r.Body).Decode(&state); err != nil {
		w.t.Fatal(err)
	}
	return state
}

// notices returns the page's notices, without the one that Kafka is away.
func (w *watched) notices() string {
	isAboutKafka := func(n telemetry.Notice) bool { return strings.HasPrefix(n.What, "no broker answers") }
	return fmt.Sprint(slices.DeleteFunc(w.state().Notices, isAboutKafka))
}

// hangUp sends SIGHUP, and waits until the files are read.
func (w *watched) hangUp() {
	w.t.Helper()
	before := w.logs.FilterMessageSnippet("SIGHUP").Len()
	if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
		w.t.Fatal(err)
	}
	wait.Until(w.t, "SIGHUP is logged", func() bool { return w.logs.FilterMessageSnippet("SIGHUP").Len() > before })
}

// rewrite changes a file, and keeps its time.
func rewrite(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(file, time.Time{}, time.Unix(1e9, 0)); err != nil {
		t.Fatal(err)
	}
}

// SIGHUP reads the rules again, even from a file whose size and time are the same.
func TestSIGHUPReadsTheRules(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rules")
	rewrite(t, file, "a key observe")
	w := startWatched(t, "IDEMPOTENCY_KEYS_FILE="+file)
	w.hangUp()
	rewrite(t, file, "a key enforce")
	w.hangUp()
	if rules := w.state().Rules; len(rules) != 1 || rules[0].Mode != "enforce" {
		t.Errorf("the rules are %+v", rules)
	}
}

// Without a file of rules, SIGHUP says what it can't do.
func TestSIGHUPWithoutFiles(t *testing.T) {
	w := startWatched(t)
	w.hangUp()
	if w.logs.FilterMessageSnippet("variable").Len() != 1 || w.notices() != "[]" {
		t.Errorf("the log has %v, the page %s", w.logs.All(), w.notices())
	}
}

// A file of rules that is emptied, broken or deleted is a warning, and a notice until it is repaired.
func TestAnUnusableFileOfRulesIsShown(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rules")
	rewrite(t, file, "a key enforce")
	w := startWatched(t, "IDEMPOTENCY_KEYS_FILE="+file)
	for _, c := range []struct {
		change func()
		want   string
		rules  int
	}{
		{func() { rewrite(t, file, "") }, "has no rule", 0},
		{func() { rewrite(t, file, "# a key enforce\r\n") }, "has no rule", 0},
		{func() { rewrite(t, file, "a key on") }, "neither observe nor enforce", 1},
		{func() { os.Remove(file) }, "can't be used", 1},
	} {
		w.logs.TakeAll()
		c.change()
		w.hangUp()
		warnings := w.logs.Filter(func(e observer.LoggedEntry) bool { return e.Level >= zap.WarnLevel })
		if !strings.Contains(w.notices(), c.want) || !strings.Contains(fmt.Sprint(warnings.All()), c.want) || len(w.state().Rules) != c.rules {
			t.Errorf("%s: the page has %s, the log %v", c.want, w.notices(), warnings.All())
		}
		rewrite(t, file, "a key enforce")
		w.hangUp()
		if w.notices() != "[]" {
			t.Errorf("%s: after the repair, the page has %s", c.want, w.notices())
		}
	}
}

// A restart must not hide that the file is empty.
func TestAnEmptyFileOfRulesAtTheStart(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "rules")
	rewrite(t, file, "")
	w := startWatched(t, "IDEMPOTENCY_KEYS_FILE="+file)
	wait.Until(t, "the page says so", func() bool { return strings.Contains(w.notices(), "has no rule") })
}
