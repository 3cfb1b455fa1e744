package compat

import (
	"bytes"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// This file has the facts that the binary tells without a Kafka.

type result struct {
	code           int
	stdout, stderr string
}

// run runs the binary with no other environment than env.
func (of tree) run(t *testing.T, env []string, args ...string) result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), of.binary, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append([]string{"TMPDIR=" + scratch}, env...), &stdout, &stderr
	if err := cmd.Run(); !errors.As(err, new(*exec.ExitError)) {
		must(t, err)
	}
	return result{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

var (
	commandLine = regexp.MustCompile(`(?m)^  oncegate ([a-z]+) `)
	flagLines   = regexp.MustCompile(`(?m)^  -(\S+)( \S+)?\n\s+.*?(?:\(default (.*)\))?$`)
)

func commands(t *testing.T, of tree, f facts) {
	env := []string{"ADMIN_ADDRESS=" + freeAddress(t)}
	for _, m := range commandLine.FindAllStringSubmatch(of.run(t, env, "help").stdout, -1) {
		help := of.run(t, env, m[1], "-h")
		if strings.Contains(help.stderr, "unknown command") {
			continue
		}
		f.add("command: %s", m[1])
		for _, flag := range flagLines.FindAllStringSubmatch(help.stdout+help.stderr, -1) {
			if flag[2] == "" {
				f.add("flag: %s --%s without a value", m[1], flag[1])
			} else {
				f.add("flag: %s --%s with a value", m[1], flag[1])
			}
			if flag[3] != "" {
				f.add("flag: %s --%s has the default %s", m[1], flag[1], flag[3])
			}
		}
	}
	// None of these has the settings to do anything.
	for _, line := range []string{"", "serve", "help", "-h", "--help", "version", "--version", "protocol", "config", "check", "audit", "inject", "redirect", "unknown", "demo --unknown", "audit -h"} {
		f.add("exit code: %d for oncegate %s without settings", of.run(t, env, strings.Fields(line)...).code, line)
	}
}

// examples are values that the tags of the settings don't tell.
var examples = []string{
	"IDEMPOTENCY_KEYS=a-* header:id enforce; b key observe; c content enforce",
	"MEMORY_BUDGET_BYTES=1GiB", "STAMP=off", "UPSTREAM_BROKERS=a:1, b:2", "QUIT_ADDRESS=127.0.0.1:9192",
}

func settings(t *testing.T, of tree, f facts) {
	for _, tag := range tagsIn(t, of, "internal/config") {
		name := tag.Get("env")
		if name == "" {
			continue
		}
		f.add("setting: %s", name)
		if value := tag.Get("envDefault"); value != "" {
			f.add("setting: %s has the default %s", name, value)
		}
		for value := range strings.FieldsFuncSeq(tag.Get("accept"), func(c rune) bool { return c == ',' }) {
			f.add("setting: %s=%s", name, value)
		}
	}
	// A range may grow. So the binary is asked about the limits of all releases.
	tried := slices.Clone(examples)
	for _, revision := range releases {
		for _, tag := range tagsIn(t, released(t, revision), "internal/config") {
			if tag.Get("min") != "" {
				tried = append(tried, tag.Get("env")+"="+tag.Get("min"), tag.Get("env")+"="+tag.Get("max"))
			}
		}
	}
	slices.Sort(tried)
	for _, setting := range slices.Compact(tried) {
		name, _, _ := strings.Cut(setting, "=")
		if f["setting: "+name] && of.run(t, []string{"UPSTREAM_BROKERS=a:1", "IDEMPOTENCY_WINDOW=1h", setting}, "config").code == 0 {
			f.add("setting: %s", setting)
		}
	}
}

// oncegate config --env prints the lines that oncegate config of the first release has printed.
func TestConfigLines(t *testing.T) {
	env := []string{"UPSTREAM_BROKERS=a:1, b:2", "MAX_FRAME_BYTES=2MiB", "UPSTREAM_SASL_MECHANISM=PLAIN", "UPSTREAM_SASL_USER=me", "UPSTREAM_SASL_PASSWORD=secret"}
	was, is := released(t, "e92a58f").run(t, env, "config"), current(t).run(t, env, "config", "--env")
	if was.code != 0 || is.code != 0 {
		t.Fatal(was, is)
	}
	gone := exceptions(t, "e92a58f")
	for line := range strings.Lines(was.stdout) {
		if name, _, _ := strings.Cut(line, "="); !strings.Contains("\n"+is.stdout, "\n"+line) && !slices.Contains(gone, "setting: "+name) {
			t.Errorf("no line %q", line)
		}
	}
	if r := current(t).run(t, nil, "config", "--env"); r.code != 2 || r.stdout != "" {
		t.Errorf("without UPSTREAM_BROKERS: %+v", r)
	}
}
