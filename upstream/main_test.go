package upstream

import (
	"flag"
	"net"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "12") // the tests mostly wait; the command line can change it
	goleak.VerifyTestMain(m)
}

// untilClosed returns a channel that is closed after the test's cluster, which starts later.
// Control functions can sleep until then. If one woke up earlier, it could keep the cluster
// from closing.
func untilClosed(t *testing.T) <-chan struct{} {
	closed := make(chan struct{})
	t.Cleanup(func() { close(closed) })
	return closed
}

// configFor returns a configuration for brokers, and the logs that are written with it.
func configFor(t *testing.T, brokers ...string) (Config, *observer.ObservedLogs) {
	core, logs := observer.New(zapcore.DebugLevel)
	return Config{Brokers: brokers, ClientID: "oncegate", Network: fake.Dial(t), DialTimeout: wait.Limit, RefreshInterval: time.Minute, Log: zap.New(core)}, logs
}

// connect connects to addr, and closes the connection when the test ends.
func connect(t *testing.T, d *Dialer, addr string) (net.Conn, error) {
	t.Helper()
	conn, err := d.Dial(t.Context(), addr)
	if err == nil {
		t.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

func writeFile(t *testing.T, file, content string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}
