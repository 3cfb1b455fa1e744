package docs

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"go.yaml.in/yaml/v3"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/process"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// object has the fields of Kubernetes objects that the tests of examples/payments read.
type object struct {
	Kind       string
	StringData map[string]string `yaml:"stringData"`
	Spec       struct {
		Template struct {
			Metadata struct{ Annotations map[string]string }
			Spec     struct {
				Containers []struct{ Command, Args []string }
			}
		}
	}
}

// manifest is the manifest of examples/payments, by the objects' kinds.
type manifest map[string]object

func readManifest(t *testing.T) manifest {
	t.Helper()
	text, err := os.ReadFile(root + "examples/payments/payments.yaml")
	if err != nil {
		t.Fatal(err)
	}
	m := make(manifest)
	decoder := yaml.NewDecoder(strings.NewReader(string(text)))
	for {
		var o object
		err := decoder.Decode(&o)
		if errors.Is(err, io.EOF) {
			return m
		}
		if err != nil {
			t.Fatal(err)
		}
		m[o.Kind] = o
	}
}

// settings returns the sidecar's variables from the annotations and the Secret.
func (m manifest) settings() (environ []string) {
	for name, value := range m["Secret"].StringData {
		environ = append(environ, name+"="+value)
	}
	for name, value := range m["Deployment"].Spec.Template.Metadata.Annotations {
		if setting, ok := strings.CutPrefix(name, "oncegate.io/env."); ok {
			environ = append(environ, setting+"="+value)
		}
	}
	return environ
}

// startStore runs the store of ONCEGATE_TEST_STORE with the manifest's arguments, and returns its address.
func (m manifest) startStore(t *testing.T, dir string) (*process.Process, string) {
	t.Helper()
	program, err := redis.Chosen().Program()
	kafka.RequireTools(t, err)
	port, err := kafka.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--dir", dir)
	password := m["Secret"].StringData["IDEMPOTENCY_STORE_PASSWORD"]
	for _, arg := range m["StatefulSet"].Spec.Template.Spec.Containers[0].Args {
		cmd.Args = append(cmd.Args, strings.ReplaceAll(arg, "$(PASSWORD)", password))
	}
	server, err := process.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Kill() })
	address := fmt.Sprintf("127.0.0.1:%d", port)
	wait.Until(t, "the store listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return server, address
}

// runOncegate returns what a command of the binary prints. The command must succeed.
func runOncegate(t *testing.T, environ []string, args ...string) string {
	t.Helper()
	binary, err := build()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Env = environ
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("oncegate %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// The injector's own tests check that it accepts the pod.
func TestPaymentsSettingsAreAccepted(t *testing.T) {
	t.Parallel()
	environ := append(readManifest(t).settings(), "UPSTREAM_BROKERS=kafka-1.kafka:9093")
	if out := runOncegate(t, environ, "config"); !strings.Contains(out, "dead-letter=drill-skipped") {
		t.Errorf("the rule is missing:\n%s", out)
	}
}

// Two sidecars run with the manifest's rule, store and producer, and store each payment once. That stays so
// when the store is emptied as in the drill. The broker is an imitation without TLS or a login.
func TestPaymentsAreStoredOnce(t *testing.T) {
	t.Parallel()
	kafka.RequireTools(t, kafka.Tool("kcat"))
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "drill", "drill-skipped"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	m := readManifest(t)
	environ := slices.DeleteFunc(m.settings(), func(s string) bool { return strings.HasPrefix(s, "UPSTREAM_") })
	environ = append(environ, "UPSTREAM_BROKERS="+broker.ListenAddrs()[0])
	dir := t.TempDir()
	store, address := m.startStore(t, dir)
	m.pay(t, append(environ, "IDEMPOTENCY_STORE=redis://"+address))

	if err := os.RemoveAll(filepath.Join(dir, "appendonlydir")); err != nil {
		t.Fatal(err)
	}
	store.Signal(syscall.SIGTERM)
	wait.Until(t, "the store has ended", func() bool { return !store.Running() })
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Fatalf("the store has left %v, %v", left, err)
	}
	_, address = m.startStore(t, dir)
	m.pay(t, append(environ, "IDEMPOTENCY_STORE=redis://"+address))
}

// pay sends the same ten payments through two new sidecars. The topic must then have each once.
func (m manifest) pay(t *testing.T, environ []string) {
	t.Helper()
	binary, err := build()
	if err != nil {
		t.Fatal(err)
	}
	script := m["Deployment"].Spec.Template.Spec.Containers[0].Command[2]
	script = strings.NewReplacer("seq 1000", "seq 10", "sleep 86400", "").Replace(script)

	var sidecars [2]*oncegate
	for i := range sidecars {
		if sidecars[i], err = serve(binary, environ); err != nil {
			t.Fatal(err)
		}
		defer sidecars[i].Kill()
	}
	var pods sync.WaitGroup
	for _, sidecar := range sidecars {
		pods.Go(func() {
			out, err := shell(t, t.TempDir(), append(os.Environ(), "KAFKA_BOOTSTRAP_SERVERS="+sidecar.bootstrap), script)
			if err != nil || !strings.Contains(out, "sent all payments") {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
	pods.Wait()

	out := runOncegate(t, environ, "audit", "--topic", "drill", "--by", "json:payment_id")
	if !strings.Contains(out, "records: 10,") || !strings.Contains(out, "Nothing found") {
		t.Errorf("want each of 10 payments once:\n%s", out)
	}
	environ = append(environ, "LISTEN_ADDRESS="+sidecars[0].bootstrap, "ADMIN_ADDRESS="+sidecars[0].admin, fmt.Sprintf("BROKER_LISTEN_COUNT=%d", brokers))
	if out := runOncegate(t, environ, "check", "kafka"); !strings.Contains(out, "Ready") {
		t.Errorf("the check is not ready:\n%s", out)
	}
}
