package compat

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// facts are lines such as "flag: audit --json". The words before the colon are the kind.
type facts map[string]bool

func (f facts) add(format string, args ...any) { f[fmt.Sprintf(format, args...)] = true }

// offer is what users of a tree can rely on.
type offer struct {
	facts facts
	api   *apidiff.Module
}

var list = flag.Bool("list", false, "with -v: print all facts")

var offers sync.Map // tree → *offer

func offerOf(t *testing.T, of tree) *offer {
	t.Helper()
	if o, ok := offers.Load(of); ok {
		return o.(*offer)
	}
	o := &offer{facts: make(facts), api: goNames(t, of)}
	for _, ask := range []func(*testing.T, tree, facts){commands, settings, jsonTags, alerts, chartValues, running, injector} {
		ask(t, of, o.facts)
	}
	offers.Store(of, o)
	t.Logf("%s has %d facts", filepath.Base(of.binary), len(o.facts))
	if *list {
		t.Log(strings.Join(slices.Sorted(maps.Keys(o.facts)), "\n"))
	}
	return o
}

// lostIn returns what a later offer lacks, or has changed.
func (o *offer) lostIn(later *offer) []string {
	lost := make(facts)
	for fact := range o.facts {
		if !later.facts[fact] {
			lost[fact] = true
		}
	}
	for _, message := range breaksOf(o.api, later.api) {
		lost.add("Go name: %s", strings.ReplaceAll(strings.TrimPrefix(message, "./"), module+"/", ""))
	}
	return slices.Sorted(maps.Keys(lost))
}

const module = "github.com/oncegate/oncegate"

// goNames returns the packages that other modules can import, except those for tests.
func goNames(t *testing.T, of tree) *apidiff.Module {
	t.Helper()
	names, err := output(of.dir, nil, "go", "list", "-e", "-find", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./...")
	must(t, err)
	paths := slices.DeleteFunc(strings.Fields(string(names)), func(path string) bool {
		return strings.Contains(path+"/", "/internal/") || strings.Contains(path+"/", "/test/")
	})
	loaded, err := packages.Load(&packages.Config{Dir: of.dir, Mode: packages.NeedName | packages.NeedTypes}, paths...)
	must(t, err)
	m := &apidiff.Module{Path: module}
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			t.Fatal(p.Errors)
		}
		m.Packages = append(m.Packages, p.Types)
	}
	return m
}

// Each exported name is a promise for ever. So new code goes under an internal folder. A name that
// is exported on purpose must be listed in testdata/new.txt until the next release.
func TestNoNewGoNames(t *testing.T) {
	newest := released(t, releases[len(releases)-1])
	listed := linesOf(t, filepath.Join("testdata", "new.txt"))
	added := additionsOf(offerOf(t, newest).api, offerOf(t, current(t)).api)
	for _, line := range added {
		if !slices.Contains(listed, line) {
			t.Errorf("new outside an internal folder, and not in new.txt: %s", line)
		}
	}
	for _, line := range listed {
		if !slices.Contains(added, line) {
			t.Errorf("new.txt has a line that it does not need: %s", line)
		}
	}
}

func TestOffered(t *testing.T) {
	for _, revision := range releases {
		t.Run(revision, func(t *testing.T) {
			lost := offerOf(t, released(t, revision)).lostIn(offerOf(t, current(t)))
			gone := exceptions(t, revision)
			for _, fact := range lost {
				if !slices.Contains(gone, fact) {
					t.Errorf("gone or changed: %s", fact)
				}
			}
			for _, fact := range gone {
				if !slices.Contains(lost, fact) {
					t.Errorf("gone.txt has a line that it does not need: %s", fact)
				}
			}
		})
	}
}

// exceptions returns the facts of a release that are gone on purpose.
func exceptions(t *testing.T, revision string) []string {
	t.Helper()
	return linesOf(t, filepath.Join("testdata", revision, "gone.txt"))
}

// linesOf returns the lines of a list, without comments. A missing file is an empty list.
func linesOf(t *testing.T, path string) (lines []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if !errors.Is(err, fs.ErrNotExist) {
		must(t, err)
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

// planted has a change of each kind, and the beginning of what must be reported for it. The changes
// are made in a release, whose source stays as it is.
var planted = []struct{ old, new, report string }{
	{`"protocol"`, `"requests"`, "command: protocol"},
	{`"read-committed"`, `"committed"`, "flag: audit --read-committed"},
	{`"show", 10`, `"show", 20`, "flag: audit --show has the default 10"},
	{"DRAIN_TIMEOUT", "STOP_TIMEOUT", "setting: DRAIN_TIMEOUT"},
	{`envDefault:"24h"`, `envDefault:"12h"`, "setting: IDEMPOTENCY_WINDOW has the default 24h"},
	{`accept:"local,all,off"`, `accept:"local,any,off"`, "setting: STATUS_PAGE=all"},
	{"auditFound  = 1", "auditFound  = 3", "exit code: 1 for audit"},
	{"Ready:\n\t\treturn 1", "Ready:\n\t\treturn 3", "exit code: 1 for check kafka"},
	{`"retry_once"`, `"once_more"`, "JSON field: check kafka --json .producers[].promise has the value retry_once"},
	{`json:"records_protected"`, `json:"protected"`, "JSON field: /api/state .totals.records_protected"},
	{`"/api/events"`, `"/api/stream"`, "route: GET /api/events"},
	{"POST /namespaces", "POST /spaces", "route: POST /namespaces of the injector"},
	{`"bytes_saved_total"`, `"saved_bytes_total"`, "metric: oncegate_bytes_saved_total"},
	{`[]string{"tier"}`, `[]string{"level"}`, "metric: oncegate_cache_hits_total has the labels [tier]"},
	{`"sent_again")`, `"resent")`, `metric: oncegate_rescues_total has how="sent_again"`},
	{"OncegateSlow", "OncegateLate", "alert: OncegateSlow"},
	{"pullPolicy", "pull", "chart value: image.pullPolicy"},
	{`"maximum": 65535`, `"maximum": 32767`, "chart value: gateway.bootstrapPort may be 65535"},
	{`[0-9]+[sm]$`, `[0-9]+s$`, `chart value: metrics.podMonitor.interval may be "5m"`},
	{`"cpu-limit"`, `"cpu-max"`, "annotation: oncegate.io/cpu-limit"},
	{"OpenCopies", "OpenBatches", "Go name: proxy.(*Proxy).OpenCopies: removed"},
}

func TestPlantedChanges(t *testing.T) {
	const revision = "fbfb38f"
	var pairs [][2]string
	for _, p := range planted {
		pairs = append(pairs, [2]string{p.old, p.new})
	}
	lost := offerOf(t, released(t, revision)).lostIn(offerOf(t, edited(t, revision, pairs)))
	for _, p := range planted {
		if !slices.ContainsFunc(lost, func(fact string) bool { return strings.HasPrefix(fact, p.report) }) {
			t.Errorf("%s became %s, but there is no report %q", p.old, p.new, p.report)
		}
	}
	t.Logf("reported:\n%s", strings.Join(lost, "\n"))
}

func replaceAll(dir string, pairs [][2]string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for _, p := range pairs {
			text = bytes.ReplaceAll(text, []byte(p[0]), []byte(p[1]))
		}
		return os.WriteFile(path, text, 0o644)
	})
}
