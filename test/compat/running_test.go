package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// This file has the facts that the binary tells in front of a Kafka.

func running(t *testing.T, of tree, f facts) {
	k, quit := newKafka(t), freeAddress(t)
	g := k.gate(t, of, "QUIT_ADDRESS="+quit, "STATE_DIR="+t.TempDir())
	// Some metrics and fields show only after a retry or an error.
	once, twice := message{topic: "plain", producer: 7, id: "1", value: "once"}, message{topic: "by-content", value: "twice"}
	for _, m := range []message{once, once, twice, twice} {
		send(t, g.Bootstrap(), m)
	}
	if code, _ := try(t, g.Bootstrap(), message{topic: "plain", producer: 7, sequence: 9, value: "behind a gap"}); code == 0 {
		t.Fatal("a batch behind a gap was stored")
	}

	admin := "http://" + g.Admin
	for _, path := range []string{"/livez", "/readyz", "/readyz?startup", "/problems", "/metrics", "/", "/api/state", "/api/events"} {
		route(t, "GET", admin, path, f)
	}
	metrics(t, g.Page(t, "/metrics"), f)
	jsonFields(t, "/api/state", g.Page(t, "/api/state"), f)

	env := []string{"UPSTREAM_BROKERS=" + k.addr, "ADMIN_ADDRESS=" + g.Admin, "LISTEN_ADDRESS=" + g.Bootstrap(), "BROKER_LISTEN_COUNT=1"}
	env = append(env, "UPSTREAM_REFRESHH=1m") // misspelt, so that the check has a warning whose fields can be compared
	for _, line := range []string{
		"", // its ports are taken
		"config", "check", "check kafka", "check kafka --json",
		"audit --topic plain", "audit --topic missing", "audit --topic by-content", "audit --topic by-content --by content --json",
		"audit --topic by-content --by sequence", "audit --topic by-content --by content --fail-on gap,order", "audit --topic by-content --by content --fail-on none",
		"audit --topic plain --by key --key-header id", "audit --topic plain --by header:id",
	} {
		r := of.run(t, env, strings.Fields(line)...)
		if r.code == 2 && !strings.HasSuffix(line, "missing") {
			t.Errorf("oncegate %s can't run: %s", line, r.stderr)
		}
		f.add("exit code: %d for %s", r.code, cmp.Or(line, "serve")+" beside an Oncegate")
		if strings.HasSuffix(line, "--json") {
			jsonFields(t, line, r.stdout, f)
		}
	}
	r := of.run(t, append(env, "UPSTREAM_BROKERS="+freeAddress(t)), "check", "kafka")
	f.add("exit code: %d for check kafka without a Kafka", r.code)
	route(t, "POST", "http://"+quit, "/quitquitquit", f)
	await(t, "Oncegate ends", func() bool { return !g.Running() })
	f.add("exit code: after /quitquitquit, error %v", g.Err())
	g.Process = nil
}

// accounts notes which plain passwords of a file of users work. docs/security.md says that all of these do.
func accounts(t *testing.T, of tree, f facts) {
	passwords := []string{"correct horse battery staple", " pw ", `"pw"`, "pw # x", "#"}
	text, path := "# a comment\n", filepath.Join(t.TempDir(), "users")
	for user, password := range passwords {
		text += fmt.Sprintf("user%d:%s\n", user, password)
	}
	must(t, os.WriteFile(path, []byte(text), 0o600))
	g := newKafka(t).gate(t, of, "LISTEN_SASL_FILE="+path)
	for user, password := range passwords {
		client, err := kgo.NewClient(kgo.SeedBrokers(g.Bootstrap()), kgo.SASL(plain.Auth{User: fmt.Sprint("user", user), Pass: password}.AsMechanism()))
		must(t, err)
		if err := client.Ping(t.Context()); err == nil {
			f.add("account: the password %q works", password)
		} else if of == released(t) {
			t.Errorf("the release refuses the password %q: %v", password, err)
		}
		client.Close()
	}
}

// route notes a route if it exists, and how it answers.
func route(t *testing.T, method, server, path string, f facts) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, server+path, nil)
	must(t, err)
	r, err := http.DefaultClient.Do(req)
	if err != nil {
		return
	}
	r.Body.Close()
	if r.StatusCode == http.StatusNotFound || r.StatusCode == http.StatusMethodNotAllowed {
		return
	}
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	f.add("route: %s %s answers %d, %s", method, path, r.StatusCode, kind)
}

var (
	typeLine   = regexp.MustCompile(`(?m)^# TYPE (oncegate_\w+) (\w+)$`)
	sampleLine = regexp.MustCompile(`(?m)^(oncegate_\w+)(\{.*\})? \S+$`)
	label      = regexp.MustCompile(`(\w+)="[^"]*"`)
)

func metrics(t *testing.T, page string, f facts) {
	for _, m := range typeLine.FindAllStringSubmatch(page, -1) {
		f.add("metric: %s is a %s", m[1], m[2])
	}
	for _, m := range sampleLine.FindAllStringSubmatch(page, -1) {
		var names []string
		for _, l := range label.FindAllStringSubmatch(m[2], -1) {
			if names = append(names, l[1]); l[1] != "version" && shown(t, "docs/reference/metrics.md", l[0]) {
				f.add("metric: %s has %s", m[1], l[0])
			}
		}
		slices.Sort(names)
		f.add("metric: %s has the labels %v", m[1], names)
	}
}

// fixedWords matches the fields whose values are words from a list, which programs compare.
var fixedWords = regexp.MustCompile(`\.(promise|kind|how|level|idempotence|producer_ids|transactions)$`)

// jsonFields notes the path and the type of each documented field, and fixed words, if text is JSON.
func jsonFields(t *testing.T, of, text string, f facts) {
	var v any
	if json.Unmarshal([]byte(text), &v) != nil {
		return
	}
	leaves("", v, func(path string, v any) {
		if !shown(t, outputPage, path) {
			return
		}
		if v != nil && !strings.HasPrefix(path, ".history") { // that fills as time passes; jsonTags has its fields
			f.add("JSON field: %s %s is a %s", of, path, strings.Replace(fmt.Sprintf("%T", v), "float64", "number", 1))
		}
		if value, ok := v.(string); ok && fixedWords.MatchString(path) && shown(t, outputPage, value) {
			f.add("JSON field: %s %s has the value %s", of, path, value)
		}
	})
}

func body(t *testing.T, r *http.Response, err error) string {
	t.Helper()
	must(t, err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	must(t, err)
	return string(text)
}
