package hostile

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// container is a control group with a memory limit, at which the kernel kills its process.
type container struct {
	group   string
	program string // runs Oncegate in the group
}

// newContainer makes a group below the test's own, whose limits still hold. Like a container, its
// process sees that group as the root.
func newContainer(t *testing.T, limit int) *container {
	t.Helper()
	const root = "/sys/fs/cgroup/memory"
	groups, _ := os.ReadFile("/proc/self/cgroup")
	_, own, found := strings.Cut(string(groups), ":memory:")
	own, _, _ = strings.Cut(own, "\n")
	if !found || exec.Command("unshare", "--mount", "true").Run() != nil {
		t.Skip("NOT RUN: it needs root, and cgroups of version 1")
	}
	group, err := os.MkdirTemp(filepath.Join(root, own), "oncegate-test-")
	if err != nil {
		t.Skipf("NOT RUN: %v", err)
	}
	t.Cleanup(func() {
		if err := os.Remove(group); err != nil {
			t.Error(err)
		}
	})
	binary, err := buildOnce()
	if err != nil {
		t.Fatal(err)
	}
	c := &container{group: group, program: filepath.Join(t.TempDir(), "oncegate")}
	script := fmt.Sprintf("#!/bin/sh -e\necho $$ >%[1]s/cgroup.procs\nexec unshare --mount sh -ec 'mount --bind %[1]s %s; exec %s'\n", group, root, binary)
	for path, text := range map[string]string{c.program: script, group + "/memory.limit_in_bytes": strconv.Itoa(limit), group + "/memory.swappiness": "0"} {
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// peak returns the most memory that the group has used, in MiB.
func (c *container) peak() int {
	text, _ := os.ReadFile(c.group + "/memory.max_usage_in_bytes")
	bytes, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return bytes >> 20
}
