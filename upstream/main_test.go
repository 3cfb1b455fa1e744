package upstream

import (
	"flag"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/test/kafka"
)

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "12") // the tests mostly wait; the command line can change it
	goleak.VerifyTestMain(m)
}

func startKafka(t *testing.T, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	k, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return k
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
func configFor(brokers ...string) (Config, *observer.ObservedLogs) {
	core, logs := observer.New(zapcore.DebugLevel)
	return Config{Brokers: brokers, ClientID: "oncegate", DialTimeout: 3 * time.Second, RefreshInterval: time.Minute, Log: zap.New(core)}, logs
}

// dial connects to addr, and closes the connection when the test ends.
func dial(t *testing.T, d *Dialer, addr string) (net.Conn, error) {
	t.Helper()
	conn, err := d.Dial(t.Context(), addr)
	if err == nil {
		t.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

// brokersOver asks for metadata with raw bytes on conn, as the data path does, and returns the
// number of brokers. It sets no deadline, so that one that Dial has left would show.
func brokersOver(t *testing.T, conn net.Conn) int {
	t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 9
	resp, err := roundTrip(t.Context(), conn, "raw", req)
	if err != nil {
		t.Fatalf("no answer to a raw Metadata request: %v", err)
	}
	return len(resp.(*kmsg.MetadataResponse).Brokers)
}

// unusedAddr is an address where nothing listens.
func unusedAddr(t *testing.T) string {
	t.Helper()
	return fmt.Sprintf("127.0.0.1:%d", kafka.Ports(t, 1))
}

func writeFile(t *testing.T, file, content string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}
