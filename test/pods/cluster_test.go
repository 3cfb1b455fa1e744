package pods

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// This file talks to the cluster, with kubectl and helm as a user does.

// patience ends a wait that would hang. It is long enough for a machine that is very busy.
const patience = 5 * time.Minute

// object is a manifest, or a part of one.
type object = map[string]any

// command returns a command that knows no other cluster than that of the tests.
func command(name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "HELM_") && !strings.HasPrefix(variable, "KUBE") {
			c.Env = append(c.Env, variable)
		}
	}
	c.Env = append(c.Env, "KUBECONFIG="+kubeconfig, "KUBECACHEDIR="+filepath.Join(filepath.Dir(*app), "kube"))
	return c
}

// try runs a command, and returns what it has printed.
func try(c *exec.Cmd) (string, error) {
	var complaints bytes.Buffer
	c.Stderr = &complaints
	out, err := c.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", strings.Join(c.Args, " "), err, &complaints)
	}
	return string(out), err
}

func must(t *testing.T, c *exec.Cmd) string {
	t.Helper()
	out, err := try(c)
	check(t, err)
	return out
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// until waits for something that must happen. It asks only once a second, since kubectl is costly.
func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for limit := time.Now().Add(patience); !holds(); time.Sleep(time.Second) {
		if time.Now().After(limit) {
			t.Fatalf("waited %v until %s", patience, what)
		}
	}
}

// space is a namespace.
type space string

// newSpace creates a namespace, and removes it when the test ends. It never takes one that exists.
func newSpace(t *testing.T, name string) space {
	t.Helper()
	s := space(name)
	must(t, s.kubectl("create", "namespace", name))
	s.removeAfter(t)
	s.awaitAccount(t)
	return s
}

func (s space) awaitAccount(t *testing.T) {
	t.Helper()
	until(t, "pods can be created", func() bool {
		_, err := try(s.kubectl("get", "serviceaccount", "default"))
		return err == nil
	})
}

func (s space) removeAfter(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			s.describe(t)
		}
		if _, err := try(s.kubectl("delete", "namespace", string(s), "--ignore-not-found", "--timeout="+patience.String())); err != nil {
			t.Error(err)
		}
	})
}

// describe logs what helps to understand a failure.
func (s space) describe(t *testing.T) {
	for _, args := range [][]string{
		{"get", "pods,jobs"},
		{"get", "events", "--field-selector=type=Warning"},
		{"logs", "--selector=!none", "--all-containers", "--prefix", "--ignore-errors", "--tail=8"},
	} {
		out, _ := try(s.kubectl(args...))
		t.Logf("%s: kubectl %s\n%s", s, strings.Join(args, " "), out)
	}
}

func (s space) kubectl(args ...string) *exec.Cmd {
	return command("kubectl", append([]string{"--namespace", string(s)}, args...)...)
}

// create returns the command that creates an object.
func (s space) create(o object, flags ...string) *exec.Cmd {
	text, err := json.Marshal(o)
	if err != nil {
		panic(err)
	}
	c := s.kubectl(append([]string{"create", "-f", "-"}, flags...)...)
	c.Stdin = bytes.NewReader(text)
	return c
}

// get returns the fields of objects that a JSONPath names.
func (s space) get(t *testing.T, path string, what ...string) string {
	t.Helper()
	return must(t, s.kubectl(append([]string{"get", "-o", "jsonpath=" + path}, what...)...))
}

// awaitRollout waits until all pods of a Deployment are new and ready.
func (s space) awaitRollout(t *testing.T, name string) {
	t.Helper()
	must(t, s.kubectl("rollout", "status", "deployment", name, "--timeout="+patience.String()))
}

// release is a release of the chart, named oncegate. Only one at a time may have an injector.
type release struct{ space }

// newRelease returns a release in a new namespace. It is uninstalled when the test ends.
func newRelease(t *testing.T, name string) release {
	r := release{newSpace(t, "oncegate-"+name)}
	r.uninstallAfter(t)
	return r
}

func (r release) uninstallAfter(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			r.describe(t)
		}
		if _, err := try(command("helm", "uninstall", "oncegate", "--namespace", string(r.space), "--ignore-not-found")); err != nil {
			t.Error(err)
		}
	})
}

// helm installs or upgrades the release with the chart in a folder of run.sh, and waits.
func (r release) helm(t *testing.T, verb, folder string, values ...string) {
	t.Helper()
	args := []string{verb, "oncegate", filepath.Join(folder, "charts/oncegate"), "--namespace", string(r.space), "--wait", "--timeout", patience.String()}
	// On a busy machine, an answer can take longer than the default.
	for _, value := range append(values, "image.repository=registry.example.com/oncegate", "injector.timeoutSeconds=30") {
		args = append(args, "--set", value)
	}
	must(t, command("helm", args...))
}

// awaitInjector waits until the Service of a new injector leads to it.
func awaitInjector(t *testing.T, s space) {
	t.Helper()
	until(t, "the injector answers", func() bool {
		_, err := try(s.create(bare(workload{annotations: object{"oncegate.io/inject": "true"}}), "--dry-run=server"))
		return err == nil
	})
}
