package recipes

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/process"
)

// patience only ends a test that would hang. A JVM can take minutes to start on a busy machine.
const patience = 6 * time.Minute

// installed copies a folder into the cache, runs its install.sh there, and returns the copy.
func installed(t *testing.T, folder string, args ...string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "*.*"))
	if err != nil {
		t.Fatal(err)
	}
	hash := sha256.New()
	fmt.Fprintln(hash, args)
	for _, file := range files {
		fmt.Fprintf(hash, "%q %q\n", file, readFile(t, file))
	}
	dir, err := kafka.Cached(fmt.Sprintf("recipes/%s-%.8x", folder, hash.Sum(nil)), func(dir string) error {
		if err := os.CopyFS(dir, os.DirFS(folder)); err != nil {
			return err
		}
		cmd := exec.Command("./install.sh", args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("installing %s: %w\n%s", folder, err, out)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// unpacked returns a folder with the files of a Debian package, and of those that it needs and
// this machine lacks. Nothing is installed, so no service starts. Every user may read the folder.
func unpacked(t *testing.T, name string) string {
	t.Helper()
	packages, err := filepath.Glob(filepath.Join(installed(t, "debian", name), "*.deb"))
	if err != nil {
		t.Fatal(err)
	}
	root, err := os.MkdirTemp("", "oncegate-"+name+"-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(root) })
	for _, p := range packages {
		output(t, exec.Command("dpkg-deb", "--extract", p, root))
	}
	if err := os.Chmod(root, 0o755); err != nil {
		t.Fatal(err)
	}
	libraries, err := filepath.Glob(root + "/usr/lib/*-linux-*")
	if err != nil {
		t.Fatal(err)
	}
	if len(libraries) > 0 {
		t.Setenv("LD_LIBRARY_PATH", strings.Join(libraries, ":"))
	}
	return root
}

// only returns the one path that matches a pattern.
func only(t *testing.T, pattern string) string {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) != 1 {
		t.Fatalf("%s matches %v (%v), want one path", pattern, paths, err)
	}
	return paths[0]
}

// output runs a command to its end.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, &complaints)
	}
	return string(out)
}

// smallJVM has the flags with which a JVM stays small and starts quickly.
var smallJVM = []string{"-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}

// program is one life of a program. At the latest, it ends with the test.
type program struct {
	*process.Process
	name  string
	input io.WriteCloser
	log   string
	fatal string // a text in the log that means that the program runs, but has given up
}

func start(t *testing.T, name string, command ...string) *program {
	t.Helper()
	p := &program{name: name, log: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(p.log)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = os.TempDir(), log, log
	if p.input, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if p.Process, err = process.Start(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if text := readFile(t, p.log); t.Failed() && text != "" {
			t.Logf("the end of the log of %s:\n%s", name, text[max(0, len(text)-6000):])
		}
	})
	return p
}

// feed writes lines to the program's standard input.
func (p *program) feed(t *testing.T, lines []string) {
	t.Helper()
	if _, err := fmt.Fprintln(p.input, strings.Join(lines, "\n")); err != nil {
		t.Fatalf("writing to %s: %v", p.name, err)
	}
}

// await returns as soon as holds reports true. It ends the test if the program fails first.
func (p *program) await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		failed := !p.Running() || p.fatal != "" && strings.Contains(readFile(t, p.log), p.fatal)
		switch {
		case holds():
			return
		case failed:
			t.Fatalf("%s has failed (%v) before %s", p.name, p.Err(), what)
		case slices.ContainsFunc(gates, func(g *gate.Gate) bool { return !g.Running() }):
			t.Fatalf("Oncegate has ended before %s", what)
		case time.Now().After(end):
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// finish ends the program's input, and waits for its successful end.
func (p *program) finish(t *testing.T) {
	t.Helper()
	p.input.Close()
	p.await(t, "it has sent everything", func() bool { return !p.Running() && p.Err() == nil })
}

// stop lets the program shut down in order.
func (p *program) stop(t *testing.T) {
	t.Helper()
	if !p.Terminate(patience) {
		t.Fatalf("%s does not end after SIGTERM", p.name)
	}
}
