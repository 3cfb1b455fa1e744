package dial

import (
	"net"
	"testing"

	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// configFor returns a configuration for plain TCP, and the logs that are written with it.
func configFor() (Config, *observer.ObservedLogs) {
	core, logs := observer.New(zapcore.DebugLevel)
	return Config{ClientID: "oncegate", DialTimeout: wait.Limit, Log: zap.New(core)}, logs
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
