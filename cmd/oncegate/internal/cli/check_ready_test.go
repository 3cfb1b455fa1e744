package cli

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/check"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// starts reports whether the proxy gets through its start.
func starts(t *testing.T) bool {
	ended, end := context.WithCancel(context.Background())
	end()
	return Run(ended, clitest.Environ(t), nil, io.Discard, io.Discard) == 0
}

// listing returns the names and sizes of all that lies in a directory.
func listing(t *testing.T, dir string) (text string) {
	t.Helper()
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			if text += path + "\n"; !info.IsDir() {
				text += fmt.Sprintln(info.Size())
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// The proxy itself is the control: the check says "Ready" just if it starts.
func TestReadyMeansThatTheProxyStarts_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	k, _ := clitest.Cluster(t)
	top, file := t.TempDir(), clitest.FileWith(t, "text")
	dir := func(name string, files ...string) string {
		for _, f := range files {
			path, text, _ := strings.Cut(filepath.Join(top, name, f), "=")
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return "STATE_DIR=" + filepath.Join(top, name)
	}
	if err := os.Symlink("missing/too", filepath.Join(top, "link")); err != nil {
		t.Fatal(err)
	}
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ready") }))
	defer other.Close()
	taken := other.Listener.Addr().String()
	_, takenPort, _ := net.SplitHostPort(taken)
	const rule, small = "IDEMPOTENCY_KEYS=orders header:id enforce", "MEMORY_BUDGET_BYTES=100MiB"
	for name, c := range map[string]struct {
		settings []string
		problem  string // empty if the proxy starts
	}{
		"a new STATE_DIR":             {[]string{dir("new/below"), rule}, ""},
		"STATE_DIR is a file":         {[]string{"STATE_DIR=" + file}, "not a directory"},
		"it lies below a file":        {[]string{"STATE_DIR=" + file + "/state"}, "not a directory"},
		"it is a link to nothing":     {[]string{dir("link")}, "STATE_DIR"},
		"its name is too long":        {[]string{dir(strings.Repeat("x", 300))}, "STATE_DIR"},
		"inflight is a directory":     {[]string{dir("a", "inflight/x")}, "is a directory"},
		"keys is a file":              {[]string{dir("b", "keys"), rule, "STAMP=off"}, "not a directory"},
		"keys is a file, and unused":  {[]string{dir("c", "keys")}, ""},
		"STATE_DIR is not used":       {[]string{"STATE_DIR=" + file, "STAMP=off"}, ""},
		"LISTEN_ADDRESS is taken":     {[]string{"LISTEN_ADDRESS=" + taken}, "LISTEN_ADDRESS=" + taken},
		"on one of all interfaces":    {[]string{"ADMIN_ADDRESS=0.0.0.0:" + takenPort}, "ADMIN_ADDRESS=0.0.0.0"},
		"ADMIN_ADDRESS is taken":      {[]string{"ADMIN_ADDRESS=" + taken}, "ADMIN_ADDRESS=" + taken},
		"both, but not by Oncegate":   {[]string{"ADMIN_ADDRESS=" + taken, "LISTEN_ADDRESS=" + k.ListenAddrs()[0]}, "address already in use"},
		"QUIT_ADDRESS is taken":       {[]string{"QUIT_ADDRESS=" + taken}, "QUIT_ADDRESS=" + taken},
		"another machine's address":   {[]string{"ADMIN_ADDRESS=192.0.2.1:9191"}, "an address of this machine"},
		"the store's CA is no CA":     {[]string{rule, "IDEMPOTENCY_STORE=rediss://127.0.0.1:1", "IDEMPOTENCY_STORE_TLS_CA_FILE=" + file}, "IDEMPOTENCY_STORE_TLS_CA_FILE"},
		"the listener's key is wrong": {[]string{"LISTEN_TLS_CERT_FILE=" + file, "LISTEN_TLS_KEY_FILE=" + file}, "LISTEN_TLS"},
	} {
		t.Run(name, func(t *testing.T) {
			clitest.SetWithPorts(t, append(c.settings, small)...)
			before := listing(t, top)
			r := checkJSON(t)
			if after := listing(t, top); after != before {
				t.Errorf("the check has changed\n%s to\n%s", before, after)
			}
			if want := c.problem == ""; r.Ready != want || starts(t) != want || !strings.Contains(fmt.Sprint(r.Problems), c.problem) {
				t.Errorf("want %q:\n%s", c.problem, &r)
			}
		})
	}
}

func TestCheckTriesTheBrokersPorts(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t)
	var base int
	fmt.Sscan(clitest.Environ(t).Get("BROKER_LISTEN_BASE"), &base)
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", base+1))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if r := checkJSON(t); len(r.Problems) != 1 || !strings.Contains(r.Problems[0].Text, "could not reach broker 1") {
		t.Errorf("%s", &r)
	}
}

func TestCheckBesideARunningOncegate(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t)
	dir := t.TempDir()
	// With filling, the running Oncegate would change STATE_DIR itself.
	clitest.SetWithPorts(t, "STATE_DIR="+dir, "IDEMPOTENCY_KEYS=orders header:id enforce", "IDEMPOTENCY_REBUILD=off")
	clitest.StartProxy(t)
	admin, before := clitest.Environ(t).Get("ADMIN_ADDRESS"), listing(t, dir)
	if r := checkJSON(t); !r.Ready || strings.Contains(faultsOf(r), "an Oncegate runs with this") {
		t.Errorf("with its settings: %s", &r)
	}
	t.Run("other ports", func(t *testing.T) {
		clitest.SetWithPorts(t)
		if r := checkJSON(t); len(r.Problems) != 1 || !strings.Contains(r.Problems[0].Text, "another Oncegate uses it") || starts(t) {
			t.Errorf("%s", &r)
		}
	})
	t.Run("only its ADMIN_ADDRESS", func(t *testing.T) {
		clitest.SetWithPorts(t, "STATE_DIR=", "ADMIN_ADDRESS="+admin)
		if r := checkJSON(t); !r.Ready || !strings.Contains(faultsOf(r), "stop it before you start another") || starts(t) {
			t.Errorf("%s", &r)
		}
	})
	if after := listing(t, dir); after != before || checkRunning(t.Context(), clitest.Environ(t), false, io.Discard, io.Discard) != 0 {
		t.Errorf("it is not ready any more, or STATE_DIR has changed from\n%s to\n%s", before, after)
	}
}

func TestCheckTriesTheStore(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t)
	server := redis.Start(t, "--requirepass", "private")
	server.Password = "private"
	do := func(t *testing.T, command string) {
		var args []any
		for word := range strings.FieldsSeq(command) {
			args = append(args, word)
		}
		if len(args) > 0 {
			server.Do(t, args...)
		}
	}
	const user = "acl setuser u reset on >private ~oncegate:* +get +set +del +info"
	for _, c := range []struct {
		name, setting, before, after string
		ready                        bool
		says                         string // empty if the store works
	}{
		{name: "it works", ready: true},
		{name: "the documented rights", setting: "IDEMPOTENCY_STORE_USER=u", before: user + " +eval", ready: true},
		{name: "no server", setting: "IDEMPOTENCY_STORE=redis://127.0.0.1:1", says: "connection refused"},
		{name: "a wrong password", setting: "IDEMPOTENCY_STORE_PASSWORD=private2", says: "WRONGPASS"},
		{name: "eviction", before: "config set maxmemory-policy allkeys-lru", after: "config set maxmemory-policy noeviction", says: "set noeviction"},
		{name: "full", before: "config set maxmemory 1", after: "config set maxmemory 0", says: "OOM"},
		{name: "no scripts", setting: "IDEMPOTENCY_STORE_USER=u", before: user, after: "flushall", says: "NOPERM"},
	} {
		t.Run(c.name, func(t *testing.T) {
			clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=orders header:id enforce", "IDEMPOTENCY_STORE=redis://"+server.Addr, "IDEMPOTENCY_STORE_PASSWORD=private")
			if c.setting != "" {
				clitest.SetWithPorts(t, c.setting)
			}
			do(t, c.before)
			r := checkJSON(t)
			do(t, c.after)
			if r.Ready != c.ready || (r.Store == check.Yes) != c.ready || !strings.Contains(faultsOf(r), c.says) || strings.Contains(r.String(), "private") {
				t.Errorf("want %q:\n%s", c.says, &r)
			}
			if left := server.Keys(t, "*"); len(left) > 0 {
				t.Errorf("these keys are left: %q", left)
			}
		})
	}
	clitest.SetWithPorts(t, "IDEMPOTENCY_STORE=redis://"+server.Addr)
	if r := checkJSON(t); !r.Ready || r.Store != check.No || !strings.Contains(faultsOf(r), "no rule needs IDEMPOTENCY_STORE") {
		t.Errorf("without rules: %s", &r)
	}
}

// oncegate config refuses the files that the proxy refuses.
func TestConfigReadsTheFiles(t *testing.T) {
	t.Parallel()
	file := clitest.FileWith(t, "text")
	const rule = "IDEMPOTENCY_KEYS=orders avro:id enforce"
	for setting, more := range map[string][]string{
		"UPSTREAM_TLS_CA_FILE":          {"UPSTREAM_TLS=on"},
		"UPSTREAM_TLS_CERT_FILE":        {"UPSTREAM_TLS=on", "UPSTREAM_TLS_KEY_FILE=" + file},
		"LISTEN_TLS_CERT_FILE":          {"LISTEN_TLS_KEY_FILE=" + file},
		"LISTEN_SASL_FILE":              nil,
		"IDEMPOTENCY_STORE_TLS_CA_FILE": {"IDEMPOTENCY_KEYS=orders key enforce", "IDEMPOTENCY_STORE=rediss://127.0.0.1:1"},
		"SCHEMA_REGISTRY_TLS_CA_FILE":   {rule, "SCHEMA_REGISTRY_URL=https://127.0.0.1:1"},
	} {
		t.Run(setting, func(t *testing.T) {
			clitest.SetWithPorts(t, append(more, "UPSTREAM_BROKERS=127.0.0.1:1", setting+"="+file)...)
			var stdout, stderr strings.Builder
			if code := runConfig(t.Context(), clitest.Environ(t), []string{"--env"}, &stdout, &stderr); code != 2 || stdout.Len() > 0 || !strings.Contains(stderr.String(), setting) || starts(t) {
				t.Errorf("exit code %d: %s", code, stderr.String())
			}
		})
	}
}

func TestCheckDoesNotConfirmAFileWithoutRules(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t)
	file := filepath.Join(t.TempDir(), "rules")
	for _, text := range []string{"", "# orders json:id enforce\n"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS_FILE="+file)
		if r := checkJSON(t); !strings.HasPrefix(r.String(), "Not confirmed") || !strings.Contains(faultsOf(r), "has no rule") {
			t.Errorf("with %q: %s", text, &r)
		}
	}
}
