package docs

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// standIns take the place of programs in examples. Each does what the program would do as
// far as a test machine can, and returns an error for a command that can't work.
var standIns map[string]func(args []string) error

func init() { // they call each other
	standIns = map[string]func(args []string) error{
		"oncegate":        asOncegate,
		"go":              asGo,
		"make":            asMake,
		"helm":            asHelm,
		"kubectl":         asKubectl,
		"docker":          asDocker,
		"git":             asGit,
		"journalctl":      func(args []string) error { return notRun("journalctl", args) },
		"kafka-acls.sh":   func(args []string) error { return notRun("kafka-acls.sh", args) },
		"kafka-topics.sh": func(args []string) error { return notRun("kafka-topics.sh", args) },
		"systemctl":       func(args []string) error { return notRun("systemctl", args) },
	}
}

// tools are the real programs that examples may run.
var tools = []string{"curl", "grep", "jq", "kcat"}

// standInEnviron is environ with nothing in PATH but the stand-ins and the tools, so that
// no example changes the machine.
func standInEnviron(t *testing.T, environ []string) []string {
	t.Helper()
	binary, err := build()
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	folder := t.TempDir()
	for name := range standIns {
		if err := os.Symlink(self, filepath.Join(folder, name)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range tools {
		if path, err := exec.LookPath(name); err == nil {
			if err := os.Symlink(path, filepath.Join(folder, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	return append(environ, "PATH="+folder, "REAL_PATH="+os.Getenv("PATH"), "REAL_ONCEGATE="+binary)
}

func standInFor(program func([]string) error, args []string) int {
	os.Setenv("PATH", os.Getenv("REAL_PATH"))
	err := program(args)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func onlyCheck() bool { return os.Getenv("ONLY_CHECK") != "" }

// notRun notes a command that was only checked. If it runs Oncegate in a container, the
// arguments for that are checked too.
func notRun(program string, args []string) error {
	if i := slices.Index(args, "/oncegate"); i >= 0 {
		if err := checkFlags(os.Getenv("REAL_ONCEGATE"), args[i+1:]); err != nil {
			return err
		}
	}
	path := os.Getenv("NOT_RUN")
	if path == "" {
		return nil
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = fmt.Fprintf(f, "%s %s\n", program, strings.Join(args, " "))
	return err
}

func execute(name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	return cmd.Run()
}

// asOncegate runs the binary. What would run until Ctrl-C is stopped once it works.
func asOncegate(args []string) error {
	real := os.Getenv("REAL_ONCEGATE")
	switch {
	case onlyCheck():
		return checkFlags(real, args)
	case len(args) == 0:
		if out, err := exec.Command(real, "config").CombinedOutput(); err != nil {
			return fmt.Errorf("the settings are refused: %s", out)
		}
		o, err := serve(real, os.Environ())
		if err != nil {
			return err
		}
		return o.stop()
	case slices.Contains(args, "--stay"):
		return runUntilReady(real, args)
	}
	return execute(real, args...)
}

// checkFlags checks a command against what the binary's help names.
func checkFlags(binary string, args []string) error {
	help, _ := exec.Command(binary, "help").CombinedOutput()
	if !strings.Contains(string(help), "oncegate "+args[0]) {
		return fmt.Errorf("there is no oncegate %s", args[0])
	}
	help, _ = exec.Command(binary, args[0], "-h").CombinedOutput()
	for _, a := range args[1:] {
		if name, ok := strings.CutPrefix(a, "--"); ok && !regexp.MustCompile(`-`+name+`\b`).Match(help) {
			return fmt.Errorf("oncegate %s has no flag %s", args[0], a)
		}
	}
	return nil
}

// runUntilReady runs the binary until it says that it now waits for Ctrl-C.
func runUntilReady(binary string, args []string) error {
	cmd := exec.Command(binary, args...)
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer time.AfterFunc(40*time.Second, func() { cmd.Process.Kill() }).Stop()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		fmt.Println(lines.Text())
		if strings.Contains(lines.Text(), "Ctrl-C") {
			cmd.Process.Signal(syscall.SIGTERM)
		}
	}
	io.Copy(io.Discard, out)
	return cmd.Wait()
}

// asGo runs Oncegate where the command does. Tests and benchmarks only have to exist.
func asGo(args []string) error {
	const module = "github.com/oncegate/oncegate/"
	if len(args) < 2 {
		return notRun("go", args)
	}
	target := args[1]
	if target == "-tags" && len(args) > 3 {
		target = args[3]
	}
	switch name, _, _ := strings.Cut(target, "@"); {
	case args[0] == "run" && args[1] == "./cmd/oncegate":
		return asOncegate(args[2:])
	case args[0] == "run", args[0] == "install":
		if _, err := os.Stat(strings.TrimPrefix(name, module)); err != nil {
			return err
		}
	case args[0] == "test":
		if err := checkTests(args[1:]); err != nil {
			return err
		}
	}
	return notRun("go", args)
}

// checkTests checks that the packages of go test exist, and that they have the tests and
// the flags that it names.
func checkTests(args []string) error {
	var code strings.Builder
	for _, folder := range args {
		if !strings.HasPrefix(folder, "./") || folder == "./..." {
			continue
		}
		files, err := filepath.Glob(filepath.Join(strings.TrimSuffix(folder, "/..."), "*_test.go"))
		if err != nil || len(files) == 0 {
			return fmt.Errorf("%s has no tests", folder)
		}
		for _, f := range files {
			text, err := os.ReadFile(f)
			if err != nil {
				return err
			}
			code.Write(text)
		}
	}
	standard := []string{"race", "v", "count", "timeout", "benchtime", "fuzztime", "args"}
	for i, a := range args {
		name, isFlag := strings.CutPrefix(a, "-")
		switch {
		case !isFlag || slices.Contains(standard, name):
		case name == "run" || name == "bench" || name == "fuzz":
			of := map[string]string{"run": "Test", "bench": "Benchmark", "fuzz": "Fuzz"}[name]
			pattern, _, _ := strings.Cut(args[i+1], "/") // as in go test, the rest is for subtests
			want, err := regexp.Compile(pattern)
			if err != nil {
				return err
			}
			all := regexp.MustCompile(`(?m)^func (`+of+`\w+)\(`).FindAllStringSubmatch(code.String(), -1)
			if !strings.EqualFold(args[i+1], "xxx") && !slices.ContainsFunc(all, func(m []string) bool { return want.MatchString(m[1]) }) {
				return fmt.Errorf("there is no %s %s", of, args[i+1])
			}
		case !regexp.MustCompile(`flag\.\w+\("` + name + `"`).MatchString(code.String()):
			return fmt.Errorf("these tests have no flag -%s", name)
		}
	}
	return nil
}

// asMake has make say what it would do.
func asMake(args []string) error {
	out, err := exec.Command("make", append([]string{"-n"}, args...)...).CombinedOutput()
	if err != nil || strings.Contains(string(out), "Nothing to be done") { // there is a file of that name
		return fmt.Errorf("%s", out)
	}
	return notRun("make", args)
}

// asHelm prints what helm would install.
func asHelm(args []string) error {
	if onlyCheck() || args[0] != "install" {
		return notRun("helm", args)
	}
	// The chart of the clone stands in for a published one, which the tests in packaging install.
	if i := slices.Index(args, "oci://registry.example.com/team/oncegate"); i >= 0 {
		args = slices.Replace(args, i, i+1, "charts/oncegate", "--set", "image.repository=registry.example.com/team/oncegate-image")
	}
	args = append(append([]string{"template"}, args[1:]...), "--kube-version", "1.37.2")
	out, err := exec.Command(os.Getenv("REAL_HELM"), args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s", out)
	}
	return notRun("helm", args)
}

func asKubectl(args []string) error {
	verbs := []string{"annotate", "apply", "create", "delete", "describe", "exec", "get", "label", "logs", "patch", "port-forward", "rollout", "run", "scale", "wait"}
	if !slices.Contains(verbs, args[0]) {
		return fmt.Errorf("kubectl %s is not known here", args[0])
	}
	for i, a := range args {
		if a == "-p" && !json.Valid([]byte(args[i+1])) {
			return fmt.Errorf("%s is no JSON", args[i+1])
		}
	}
	return notRun("kubectl", args)
}

// asGit only reads.
func asGit(args []string) error {
	if args[0] == "rev-parse" {
		return execute("git", args...)
	}
	return notRun("git", args)
}

func asDocker(args []string) error {
	file, err := os.ReadFile("Dockerfile")
	if err != nil {
		return err
	}
	for i, a := range args {
		if a == "--build-arg" {
			name, _, _ := strings.Cut(args[i+1], "=")
			if !strings.Contains(string(file), "\nARG "+name) {
				return fmt.Errorf("the Dockerfile takes no %s", name)
			}
		}
		if a == "-f" {
			if _, err := os.Stat(args[i+1]); errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return notRun("docker", args)
}
