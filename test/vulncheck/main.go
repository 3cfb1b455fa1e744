// Command vulncheck runs govulncheck, which finds known vulnerabilities in Oncegate and its
// dependencies. It doesn't need access to vuln.go.dev: it downloads the database as a Go module.
//
// It fails for those that the program can reach. If this machine's Go is older than the toolchain in
// go.mod, it lists those apart that the toolchain has mended.
//
//	go run ./test/vulncheck [flags of govulncheck] [packages]
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/test/kit/figures"
)

const (
	database = "golang.org/x/vulndb@latest"
	checker  = "golang.org/x/vuln/cmd/govulncheck@v1.9.0"
)

func main() {
	args := os.Args[1:]
	if len(args) == 0 {
		args = []string{"./..."}
	}
	if err := check(args); err != nil {
		fmt.Fprintln(os.Stderr, "vulncheck:", err)
		os.Exit(1)
	}
}

func check(args []string) error {
	module, err := download()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "vulndb-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	n, err := layOut(filepath.Join(module.Dir, "data", "osv"), dir)
	if err != nil {
		return err
	}
	toolchain, err := toolchain()
	if err != nil {
		return err
	}
	cmd := exec.Command("go", append([]string{"run", checker, "-format", "json", "-db", "file://" + filepath.ToSlash(dir)}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return err
	}
	found, err := readFindings(bytes.NewReader(out), toolchain)
	if err != nil {
		return err
	}
	figures.Printf("%d of %d known vulnerabilities can be reached with %s (database %s)", len(found.others), n, toolchain, module.Version)
	if len(found.ofOlderGo) > 0 {
		figures.Printf("%d more with this machine's %s: %s", len(found.ofOlderGo), runtime.Version(), strings.Join(found.ofOlderGo, " "))
	}
	if len(found.others) > 0 {
		return errors.New(strings.Join(found.others, "\n"))
	}
	return nil
}

// toolchain returns the version of Go that go.mod asks for.
func toolchain() (string, error) {
	out, err := exec.Command("go", "mod", "edit", "-json").Output()
	if err != nil {
		return "", err
	}
	var mod struct{ Toolchain string }
	err = json.Unmarshal(out, &mod)
	return mod.Toolchain, err
}

type module struct{ Dir, Version, Error string }

func download() (m module, err error) {
	out, err := exec.Command("go", "mod", "download", "-json", database).Output()
	if e := json.Unmarshal(out, &m); e != nil {
		return m, errors.Join(err, e)
	}
	if m.Error != "" {
		return m, fmt.Errorf("%s: %s", database, m.Error)
	}
	return m, err
}

// osv has the fields of a database entry that the index needs; see
// https://ossf.github.io/osv-schema.
type osv struct {
	ID        string    `json:"id"`
	Modified  time.Time `json:"modified"`
	Withdrawn string    `json:"withdrawn"`
	Affected  []struct {
		Package struct {
			Name string `json:"name"`
		} `json:"package"`
		Ranges []struct {
			Events []struct {
				Fixed string `json:"fixed"`
			} `json:"events"`
		} `json:"ranges"`
	} `json:"affected"`
}

// indexed is an entry in the index of modules.
type indexed struct {
	ID       string    `json:"id"`
	Modified time.Time `json:"modified"`
	Fixed    string    `json:"fixed,omitempty"`
}

type indexedModule struct {
	Path  string    `json:"path"`
	Vulns []indexed `json:"vulns"`
}

// layOut writes a database in the format of govulncheck: the entries are in the folder ID, and
// the folder index lists them. It returns the number of entries.
func layOut(from, to string) (n int, err error) {
	files, err := filepath.Glob(filepath.Join(from, "*.json"))
	if err != nil || len(files) == 0 {
		return 0, fmt.Errorf("no entries in %s: %w", from, err)
	}
	for _, folder := range []string{"ID", "index"} {
		if err := os.Mkdir(filepath.Join(to, folder), 0o755); err != nil {
			return 0, err
		}
	}
	byModule := make(map[string]*indexedModule)
	var newest time.Time
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return 0, err
		}
		var entry osv
		if err := json.Unmarshal(text, &entry); err != nil {
			return 0, fmt.Errorf("%s: %w", file, err)
		}
		if entry.Withdrawn != "" {
			continue
		}
		n++
		if entry.Modified.After(newest) {
			newest = entry.Modified
		}
		for _, a := range entry.Affected {
			m := byModule[a.Package.Name]
			if m == nil {
				m = &indexedModule{Path: a.Package.Name}
				byModule[m.Path] = m
			}
			v := indexed{ID: entry.ID, Modified: entry.Modified}
			for _, r := range a.Ranges {
				for _, e := range r.Events {
					if e.Fixed != "" {
						v.Fixed = e.Fixed
					}
				}
			}
			if !slices.ContainsFunc(m.Vulns, func(have indexed) bool { return have.ID == v.ID }) {
				m.Vulns = append(m.Vulns, v)
			}
		}
		var compact bytes.Buffer
		if err := json.Compact(&compact, text); err != nil {
			return 0, err
		}
		if err := os.WriteFile(filepath.Join(to, "ID", entry.ID+".json"), compact.Bytes(), 0o644); err != nil {
			return 0, err
		}
	}
	modules := make([]*indexedModule, 0, len(byModule))
	for _, m := range byModule {
		modules = append(modules, m)
	}
	slices.SortFunc(modules, func(a, b *indexedModule) int { return bytes.Compare([]byte(a.Path), []byte(b.Path)) })
	return n, errors.Join(
		writeJSON(filepath.Join(to, "index", "db.json"), map[string]time.Time{"modified": newest}),
		writeJSON(filepath.Join(to, "index", "modules.json"), modules))
}

func writeJSON(file string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o644)
}
