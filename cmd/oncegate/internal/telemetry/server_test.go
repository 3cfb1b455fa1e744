package telemetry

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config/credentials"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream"
)

// /readyz succeeds once Kafka has named its brokers and they have listeners. It fails during a
// shutdown, and when Kafka has been silent for long.
func TestReady(t *testing.T) {
	r := newRig(t)
	r.eventually("it is ready", func() bool { code, body := r.get("/readyz"); return code == http.StatusOK && body == "ready" })

	r.broker.Close()
	r.eventually("the upstream is told to be down", func() bool { return r.value("oncegate_upstream_up") == 0 })
	if code, body := r.get("/readyz"); code != http.StatusOK {
		t.Errorf("/readyz right after the upstream went: %d %s", code, body)
	}
	r.server.maxSilence = 100 * time.Millisecond
	r.eventually("/readyz says no once it is gone for long", func() bool {
		code, body := r.get("/readyz")
		return code == http.StatusServiceUnavailable && strings.HasPrefix(body, "not ready: Kafka has not answered for ") && strings.Contains(body, "connection refused")
	})

	r.server.Drain()
	if code, body := r.get("/readyz"); code != http.StatusServiceUnavailable || body != "not ready: draining" {
		t.Errorf("/readyz during a drain: %d %s", code, body)
	}
	if code, body := r.get("/livez"); code != http.StatusOK || body != "ok" {
		t.Errorf("/livez during a drain: %d %s", code, body)
	}
}

// If Kafka has never answered, /readyz says why.
func TestNotReadyYet(t *testing.T) {
	r := newRig(t, func(c *proxy.Config) {
		up := upstream.Config{Brokers: []string{"127.0.0.1:1"}, DialTimeout: time.Second, RefreshInterval: time.Minute, Log: zap.NewNop()}
		c.Cluster, c.Bootstrap = upstream.NewCluster(up, c.Dialer), up.Brokers
	})
	r.eventually("the reason is told", func() bool {
		code, body := r.get("/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, "127.0.0.1:1")
	})
}

// A broker without a listener can't be reached by clients.
func TestNotReadyWithoutListener(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	r := newRig(t, func(c *proxy.Config) { c.BrokerBase = taken.Addr().(*net.TCPAddr).Port })
	r.eventually("the broker is named", func() bool {
		code, body := r.get("/readyz")
		return code == http.StatusServiceUnavailable && body == "not ready: brokers without a listener: [0]; the log says why"
	})
}

// The brokers ask for SASL, and Oncegate has no user. It is ready while a broker can be reached.
// It is not ready if clients reach none, or can't log in to the brokers.
func TestReadyBeforeGuardedBrokers(t *testing.T) {
	guarded, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "secret"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(guarded.Close)
	before := func(change func(*proxy.Config)) *rig {
		return newRig(t, func(c *proxy.Config) {
			up := upstream.Config{Brokers: guarded.ListenAddrs(), DialTimeout: wait.Limit, RefreshInterval: time.Minute, Log: zap.NewNop()}
			c.Dialer = upstream.NewDialer(up)
			c.Cluster, c.Bootstrap = upstream.NewCluster(up, c.Dialer), up.Brokers
			change(c)
		})
	}
	r := before(func(*proxy.Config) {})
	r.eventually("it is ready", func() bool {
		code, body := r.get("/readyz")
		return code == http.StatusOK && strings.Contains(body, "clients log in to Kafka by themselves")
	})

	// Nothing listens at the address that clients are sent to.
	r = before(func(c *proxy.Config) { c.Bootstrap = []string{"127.0.0.1:1"} })
	r.server.maxSilence = 100 * time.Millisecond
	r.eventually("it is ready before any client comes", func() bool { code, _ := r.get("/readyz"); return code == http.StatusOK })
	r.eventually("it is not once clients fail", func() bool {
		if c, err := raw.Dial(r.proxy.Addr().String(), time.Second); err == nil {
			c.Ask(kmsg.NewPtrApiVersionsRequest())
			c.Close()
		}
		code, body := r.get("/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, "no client has reached its broker") && strings.Contains(body, "127.0.0.1:1")
	})

	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte("alice:secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r = before(func(c *proxy.Config) {
		if c.Credentials, err = credentials.Open("LISTEN_SASL_FILE", users, zap.NewNop()); err != nil {
			t.Fatal(err)
		}
	})
	r.eventually("the setting that is missing is named", func() bool {
		code, body := r.get("/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, "set UPSTREAM_SASL_MECHANISM")
	})
}
