package clients

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// Missing returns an error if this machine lacks a command that the library needs.
func (l Library) Missing() error {
	for _, tool := range l.tools {
		if err := kafka.Tool(tool); err != nil {
			return fmt.Errorf("%s needs %s: %w", l.Name, tool, err)
		}
	}
	return nil
}

const (
	goBuild    = `go build -o "$OUT/program" .`
	goBuildOld = `go build -modfile=old.mod -o "$OUT/program" .`
)

// inPlace reports whether the program is built in the folder itself.
func (l Library) inPlace() bool { return l.install == goBuild || l.install == goBuildOld }

var goProgram = []string{"./program"}

// root is the folder of this module.
var root = sync.OnceValues(func() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("looking for the module: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
})

func (l Library) source() (string, error) {
	folder := l.folder
	if folder == "" {
		folder = l.Name
	}
	r, err := root()
	return filepath.Join(r, "test", "clients", folder), err
}

// Installed returns the folder with the program and everything that it needs.
func (l Library) Installed() (string, error) {
	from, err := l.source()
	if err != nil {
		return "", err
	}
	hash := sha256.New()
	inputs := []string{from}
	if l.inPlace() {
		inputs = append(inputs, filepath.Join(from, "..", "lines"), filepath.Join(from, "..", "..", "..", "go.mod"))
	}
	for _, in := range inputs {
		err := eachFile(in, func(path string, text []byte) error {
			_, err := fmt.Fprintf(hash, "%s %d\n%s", path, len(text), text)
			return err
		})
		if err != nil {
			return "", err
		}
	}
	fmt.Fprint(hash, l.install)
	name := fmt.Sprintf("clients/%s-%.8x", strings.ReplaceAll(strings.TrimPrefix(l.Name, "@"), "/", "-"), hash.Sum(nil))
	return kafka.Cached(name, func(dir string) error {
		err := eachFile(from, func(path string, text []byte) error {
			to := filepath.Join(dir, path)
			if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
				return err
			}
			return os.WriteFile(to, text, 0o644)
		})
		if err != nil || l.install == "" {
			return err
		}
		cmd := exec.Command("sh", "-c", l.install)
		cmd.Dir = dir
		if l.inPlace() {
			cmd.Dir = from
			cmd.Env = append(os.Environ(), "OUT="+dir)
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("installing %s: %w\n%s", l.Name, err, out)
		}
		return nil
	})
}

// eachFile calls do for a file, or for each below a folder.
func eachFile(folder string, do func(path string, text []byte) error) error {
	return filepath.WalkDir(folder, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(folder, path)
		if err != nil {
			return err
		}
		return do(name, text)
	})
}
