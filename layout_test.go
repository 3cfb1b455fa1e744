// Package oncegate_test checks the layout of the module.
package oncegate_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/oncegate/oncegate/"

// allowed lists every package of the product, and which of our packages it may import, by their names.
// Besides, all may import those in everywhere.
var allowed = map[string]string{
	"cmd/oncegate":                        "auditing certs check command config counts credentials deadletter demo filling identity inbox inject journal kafkalog keyed keystore match peer proxy records redirect setup telemetry upstream",
	"cmd/oncegate/internal/auditing":      "audit command config deadletter export fields find identity idtext match records restore scan setup suggest upstream",
	"cmd/oncegate/internal/setup":         "certs config identity oauth upstream",
	"cmd/oncegate/internal/check":         "audit command config deadletter fields identity inbox journal kafkalog match ports records restore setup sizing upstream",
	"cmd/oncegate/internal/command":       "config match",
	"cmd/oncegate/internal/demo":          "audit faults journal keyed proxy records referee telemetry upstream",
	"cmd/oncegate/internal/inject":        "certs config limit origin",
	"cmd/oncegate/internal/limit":         "",
	"cmd/oncegate/internal/redirect":      "",
	"cmd/oncegate/internal/telemetry":     "cold command config conflicts counts dedup identity inbox keyed ledger limit match proxy records sizing stats upstream",
	"cmd/oncegate/internal/ui":            "",
	"dedup":                               "",
	"dedup/cold":                          "dedup",
	"dedup/emulate":                       "",
	"dedup/keys":                          "compared",
	"dedup/stamp":                         "",
	"internal/audit":                      "identity kafkalog leaders",
	"internal/audit/export":               "audit identity idtext scan",
	"internal/audit/idtext":               "fields identity",
	"internal/audit/referee":              "audit",
	"internal/audit/scan":                 "audit fields identity match records",
	"internal/audit/suggest":              "audit fields identity match",
	"internal/backoff":                    "",
	"internal/config":                     "certs identity match properties secrets",
	"internal/config/certs":               "properties secrets",
	"internal/config/credentials":         "certs",
	"internal/config/input":               "",
	"internal/config/oauth":               "certs secrets origin",
	"internal/config/origin":              "",
	"internal/config/properties":          "",
	"internal/config/secrets":             "",
	"internal/ids/compared":               "",
	"internal/ids/fields":                 "identity match",
	"internal/ids/filling":                "identity kafkalog pace records refill leaders progress",
	"internal/ids/filling/pace":           "",
	"internal/ids/filling/refill":         "keys replay",
	"internal/ids/hold":                   "",
	"internal/ids/identity":               "origin progress",
	"internal/ids/match":                  "",
	"internal/ids/originals":              "kafkalog keys leaders plan records",
	"internal/ids/originals/plan":         "",
	"internal/ids/replay":                 "",
	"internal/ids/turn":                   "",
	"internal/ids/sizing":                 "keys",
	"internal/kafka/frame":                "",
	"internal/kafka/kafkaerr":             "",
	"internal/kafka/kafkalog":             "emulate pool resolver leaders",
	"internal/kafka/kafkalog/lockstep":    "",
	"internal/kafka/leaders":              "",
	"internal/kafka/produceerr":           "",
	"internal/kafka/records":              "compared identity keys match replay stamp",
	"internal/kafka/resolver":             "",
	"internal/kafka/sequence":             "",
	"internal/kafka/versions":             "",
	"internal/kafka/wire":                 "",
	"internal/printable":                  "",
	"internal/progress":                   "",
	"internal/recent":                     "",
	"internal/sorting":                    "",
	"internal/report/counts":              "",
	"internal/report/notice":              "",
	"internal/report/retries":             "counts stamp",
	"internal/skipped/conflicts":          "counts fields identity kafkalog records originals plan",
	"internal/skipped/deadletter":         "counts identity kafkalog backoff leaders outbox progress records",
	"internal/skipped/deadletter/outbox":  "",
	"internal/skipped/find":               "audit fields identity idtext ledger restore",
	"internal/skipped/inbox":              "audit config deadletter identity kafkalog keys leaders lease ledger records",
	"internal/skipped/inbox/lease":        "",
	"internal/skipped/inbox/ledger":       "",
	"internal/skipped/restore":            "audit config deadletter fields identity idtext inbox keys ledger records",
	"internal/socket/faults":              "peer",
	"internal/socket/names":               "",
	"internal/socket/peer":                "",
	"internal/socket/pool":                "",
	"internal/socket/refusing":            "",
	"internal/socket/ports":               "",
	"internal/store/journal":              "frame keys stamp",
	"internal/store/keystore":             "certs filling flow hold keys names refill replay sizing",
	"internal/store/keystore/flow":        "",
	"proxy":                               "budget clock cold counts credentials deadletter dedup endpoint journal kafkalog keyed listen login match notices receipts peer produce relay retries roster sizing stats step upstream windows writers",
	"proxy/budget":                        "budget",
	"proxy/frame":                         "frame",
	"proxy/internal/conn/budget":          "",
	"proxy/internal/conn/endpoint":        "frame topics upstream",
	"proxy/internal/conn/intake":          "budget clock frame peer",
	"proxy/internal/conn/listen":          "clock dedup endpoint liveness peer ports refusing topics upstream",
	"proxy/internal/conn/liveness":        "reach",
	"proxy/internal/conn/liveness/reach":  "",
	"proxy/internal/conn/login":           "credentials frame notices upstream",
	"proxy/internal/conn/relay":           "budget dedup endpoint frame intake listen login pacing peer produce step stopwatch backoff upstream topics",
	"proxy/internal/conn/relay/pacing":    "",
	"proxy/internal/ids/keyed":            "filling firstwrite hold pace kafkalog refill identity journal keys keystore match receipts records replay stats topics upstream originals",
	"proxy/internal/ids/keyed/firstwrite": "keys",
	"proxy/internal/ids/keying":           "ask backoff compared counts deadletter dedup fields frame hold identity keyed keys kafkalog lockstep notices receipts passthrough records refill replay resolve resolver roster stamp stats step topics turn upstream windows writer core originals",
	"proxy/internal/ids/passthrough":      "ask backoff keyed keys kafkalog notices records resolver step upstream",
	"proxy/internal/produce":              "ask counts dedup frame journal keyed keying match notices receipts peer retries roster stamping stats step topics tracking upstream windows writers core writer kafkalog",
	"proxy/internal/produce/ask":          "backoff endpoint kafkalog lockstep notices step topics upstream writer",
	"proxy/internal/produce/clock":        "",
	"proxy/internal/produce/step":         "clock counts deadletter dedup endpoint frame keyed kafkalog notices receipts roster stamp stats topics upstream windows originals",
	"proxy/internal/produce/topics":       "receipts",
	"proxy/internal/report/notices":       "counts",
	"proxy/internal/report/roster":        "dedup",
	"proxy/internal/report/stopwatch":     "clock stats step",
	"proxy/internal/retries/receipts":     "frame journal kafkalog records resolve resolver retries stamp upstream",
	"proxy/internal/retries/stamping":     "dedup ask counts frame journal kafkalog match notices receipts peer records resolver retries stamp stats step topics upstream writers backoff core endpoint writer",
	"proxy/internal/retries/writers":      "dedup topics",
	"proxy/internal/track/tracking":       "ask dedup kafkalog notices records step topics upstream windows",
	"proxy/internal/track/windows":        "dedup",
	"proxy/internal/writer":               "backoff core counts dedup endpoint frame kafkalog notices peer records resolver roster step topics upstream",
	"proxy/internal/writer/core":          "",
	"proxy/internal/writer/resolve":       "backoff kafkalog resolver",
	"proxy/keyed":                         "keyed keys records topics upstream",
	"proxy/lanes":                         "dedup pidpool stamp topics",
	"proxy/lanes/internal/pidpool":        "dedup sequencer stamp topics",
	"proxy/lanes/internal/sequencer":      "",
	"proxy/outcome":                       "frame receipts stamp upstream journal kafkalog resolve resolver",
	"proxy/stats":                         "counts",
	"proxy/topics":                        "topics",
	"proxy/windows":                       "dedup windows",
	"proxy/writers":                       "writers",
	"upstream":                            "backoff certs dial kafkalog pool resolver sasl emulator leaders",
	"upstream/internal/dial":              "certs names sasl",
	"upstream/internal/emulator":          "emulate kafkalog records",
	"upstream/internal/sasl":              "oauth secrets",
}

// forTests lists the folders in the product's tree that only tests use. No package in allowed may import
// them, or anything in test/, or package testing.
var forTests = []string{"proxy/test"}

const everywhere = "input kafkaerr notice printable produceerr recent sequence sorting versions wire"

var cores = []string{"internal/skipped/inbox/lease", "internal/skipped/inbox/ledger", "dedup", "dedup/stamp", "dedup/keys", "dedup/emulate", "internal/kafka/leaders", "internal/skipped/deadletter/outbox", "internal/kafka/sequence", "internal/kafka/produceerr", "internal/recent", "internal/ids/compared", "internal/ids/hold", "internal/ids/replay", "internal/ids/turn", "internal/ids/originals/plan", "internal/ids/filling/pace", "internal/ids/filling/refill", "internal/kafka/resolver", "internal/store/keystore/flow", "proxy/internal/writer/core", "proxy/internal/conn/liveness/reach"}

// files returns the parsed Go files of a folder that are not tests.
func files(t *testing.T, folder string) map[string]*ast.File {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no Go files in %s (%v)", folder, err)
	}
	parsed := make(map[string]*ast.File)
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		parsed[path] = f
	}
	return parsed
}

func TestEveryPackageIsListed(t *testing.T) {
	for _, top := range []string{"cmd", "dedup", "internal", "proxy", "upstream"} {
		err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
			if err == nil && (d.Name() == "testdata" || slices.Contains(forTests, path)) {
				return fs.SkipDir
			}
			if _, listed := allowed[filepath.Dir(path)]; strings.HasSuffix(path, ".go") && !listed {
				t.Errorf("%s is in a package that layout_test.go does not list", path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestImportsAreAllowed(t *testing.T) {
	for folder, may := range allowed {
		for path, f := range files(t, folder) {
			for _, i := range f.Imports {
				name, _ := strconv.Unquote(i.Path.Value)
				ours, ok := strings.CutPrefix(name, module)
				_, listed := allowed[ours]
				isAllowed := listed && slices.Contains(strings.Fields(may+" "+everywhere), filepath.Base(ours))
				if ok && !isAllowed || name == "testing" || strings.HasPrefix(name, "testing/") {
					t.Errorf("%s imports %s", path, ours)
				}
			}
		}
	}
}

// A core decides. A table locks. A step waits and asks. The relay carries. No entry in allowed may
// cross these borders.
func TestBordersOfTheProxy(t *testing.T) {
	const steps, tables = "tracking stamping keying", "windows receipts keyed writers"
	never := map[string]string{
		"proxy/internal/conn/relay":       steps + " " + tables + " ask",
		"proxy/internal/produce":          "relay listen login",
		"proxy/internal/track/tracking":   steps + " relay listen login produce",
		"proxy/internal/retries/stamping": steps + " relay listen login produce",
		"proxy/internal/ids/keying":       steps + " relay listen login produce",
	}
	for table := range strings.FieldsSeq(tables) {
		never["proxy/"+table] = "step"
	}
	for folder := range allowed {
		if strings.HasPrefix(folder, "proxy/internal/") && slices.Contains(strings.Fields(tables), filepath.Base(folder)) {
			never[folder] = "step"
		}
	}
	for folder, names := range never {
		for name := range strings.FieldsSeq(names) {
			if slices.Contains(strings.Fields(allowed[folder]), name) {
				t.Errorf("%s may import %s", folder, name)
			}
		}
	}
}

// The packages in internal serve all others. Of our packages, they import only each other and the
// cores. That holds for their tests too, which may also use the harnesses.
func TestInternalImportsNothingAbove(t *testing.T) {
	err := filepath.WalkDir("internal", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, i := range f.Imports {
			name, _ := strconv.Unquote(i.Path.Value)
			ours, ok := strings.CutPrefix(name, module)
			top, _, _ := strings.Cut(ours, "/")
			isHarness := top == "test" && strings.HasSuffix(path, "_test.go")
			if ok && top != "internal" && top != "dedup" && !isHarness {
				t.Errorf("%s imports %s", path, ours)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The cores are pure: no I/O, no goroutines, no channels, no locks and no clock.
func TestCoresArePure(t *testing.T) {
	for _, folder := range cores {
		checkPure(t, folder)
	}
}

func checkPure(t *testing.T, folder string) {
	for path, f := range files(t, folder) {
		for _, i := range f.Imports {
			name, _ := strconv.Unquote(i.Path.Value)
			if name != "slices" && name != "cmp" && !slices.Contains(cores, strings.TrimPrefix(name, module)) {
				t.Errorf("%s imports %s; a core needs nothing but slices, cmp and other cores", path, name)
			}
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s starts a goroutine", path)
			case *ast.ChanType, *ast.SendStmt, *ast.SelectStmt:
				t.Errorf("%s uses a channel", path)
			}
			return true
		})
	}
}

// A warning without a kind would block the verdict "Protected", and the reference would lack it.
func TestEachWarningIsDeclared(t *testing.T) {
	for folder := range allowed {
		for path, f := range files(t, folder) {
			for n := range ast.Preorder(f) {
				if call, ok := n.(*ast.CallExpr); ok && logsWarning.MatchString(types.ExprString(call.Fun)) {
					t.Errorf("%s calls %s: declare the warning in internal/report/notice", path, types.ExprString(call.Fun))
				}
			}
		}
	}
}

var logsWarning = regexp.MustCompile(`(?i:log(ger)?)(\(\))?\.(Warn|Error)$`)
