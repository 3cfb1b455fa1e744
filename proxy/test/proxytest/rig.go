package proxytest

import (
	"context"
	"flag"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// Main runs the tests of a package, and fails if they leave goroutines behind.
func Main(m *testing.M) {
	flag.Set("test.parallel", "6") // the tests mostly wait; the command line can change it
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(redis.Redialing))
}

// Rig is a proxy in front of an embedded broker.
type Rig struct {
	*proxy.Proxy
	Parts
	Broker     *kfake.Cluster
	Logs       *observer.ObservedLogs
	BrokerAddr string // of the listener for broker 0
	// Network connects its clients; nil means TCP.
	Network func(ctx context.Context, addr string) (net.Conn, error)

	idsDir string
}

// Topic exists on each embedded broker, with so many Partitions.
const Topic, Partitions = "orders", 4

// patience is the length of a rig's time limits. No machine is so slow that they pass by
// accident. A test about a limit sets a shorter one.
const patience = wait.Limit / 2

// NewRig runs a broker and a proxy until the test ends. change edits the proxy's settings.
func NewRig(t *testing.T, change ...func(*proxy.Config)) *Rig {
	t.Helper()
	broker := NewBroker(t)
	return NewRigBefore(t, broker, broker.ListenAddrs(), change...)
}

// NewBroker runs an embedded broker with Topic until the test ends.
func NewBroker(t *testing.T, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	return fake.Start(t, append([]kfake.Opt{kfake.SeedTopics(Partitions, Topic)}, opts...)...)
}

// NewRigBefore runs a proxy that reaches broker at addrs.
func NewRigBefore(t *testing.T, broker *kfake.Cluster, addrs []string, change ...func(*proxy.Config)) *Rig {
	t.Helper()
	return NewRigAs(t, sasl.Config{}, broker, addrs, change...)
}

// NewRigAs returns a rig whose proxy logs in to the broker.
func NewRigAs(t *testing.T, as sasl.Config, broker *kfake.Cluster, addrs []string, change ...func(*proxy.Config)) *Rig {
	t.Helper()
	return StartRig(t, upstream.Config{Brokers: addrs, SASL: as}, broker, change...)
}

// StartRig starts a proxy with the brokers, the login and the network of up.
func StartRig(t *testing.T, up upstream.Config, broker *kfake.Cluster, change ...func(*proxy.Config)) *Rig {
	t.Helper()
	core, logs := observer.New(zapcore.DebugLevel)
	log := zap.New(core)
	up.ClientID, up.DialTimeout, up.RefreshInterval, up.Log = "oncegate", patience, time.Minute, log
	dialer := upstream.NewDialer(up)
	cluster := upstream.NewCluster(up, dialer)
	cfg := proxy.Config{
		Dialer: dialer, Cluster: cluster, Bootstrap: up.Brokers,
		Listen: "127.0.0.1:0", BrokerBase: FreePort(t), BrokerCount: 1,
		MaxFrame: 1 << 20, MemoryBudget: 4 << 20, FrameTimeout: patience, GiveUp: patience,
		Idle: time.Minute, CacheBytes: 1 << 20, RaiseAcks: true, Stamp: true, InDoubtTTL: time.Minute, Log: log,
	}
	cfg.IDs.Rebuild = true
	for _, c := range change {
		c(&cfg)
	}
	GiveStateDir(t, &cfg)
	cluster = cfg.Cluster
	p, err := proxy.Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { cluster.Run(ctx) })
	t.Cleanup(func() {
		within, done := context.WithTimeout(context.Background(), wait.Limit)
		defer done()
		if err := p.Shutdown(within); err != nil {
			t.Error(err)
		}
		cancel()
		running.Wait()
		if t.Failed() {
			for _, e := range logs.All() {
				t.Log(e.Level, e.Message, e.ContextMap())
			}
		}
	})
	select {
	case <-cluster.Ready():
	case <-time.After(wait.Limit):
		t.Fatal(cluster.Err())
	}
	return &Rig{Proxy: p, Parts: PartsOf(p), Broker: broker, Logs: logs, BrokerAddr: fmt.Sprintf("127.0.0.1:%d", cfg.BrokerBase), Network: up.Network, idsDir: cfg.IDs.Journal.Dir}
}

// FreePort returns the first of a few free ports in a row.
func FreePort(t *testing.T) int {
	t.Helper()
	return kafka.Ports(t, 4)
}

// Logged waits for a log message that contains text.
func (r *Rig) Logged(t *testing.T, text string) {
	t.Helper()
	Eventually(t, "the log says "+text, func() bool {
		return r.Logs.Filter(func(e observer.LoggedEntry) bool { return strings.Contains(e.Message, text) }).Len() > 0
	})
}

// AwaitSessions waits until so many clients are left.
func (r *Rig) AwaitSessions(t *testing.T, n int64) {
	t.Helper()
	Eventually(t, fmt.Sprint(n, " sessions are left"), func() bool { return r.Stats().Connections.Load() == n })
}

// Short names for what most tests use.
var (
	Eventually   = wait.Until
	ListenBefore = tap.Before
	ReadFrame    = tap.ReadFrame
	WriteFrame   = tap.WriteFrame
)

// Expect fails the test unless got and want print the same.
func Expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		t.Errorf("%s: got %s, want %s", what, g, w)
	}
}

// ByID makes a request name the topic by its id.
func (r *Rig) ByID(req *kmsg.ProduceRequest) *kmsg.ProduceRequest {
	if req.Version >= wire.ProduceByID {
		req.Topics[0].TopicID = r.Broker.TopicInfo(Topic).TopicID
	}
	return req
}

// Patient gives the proxy time limits of a minute.
func Patient(c *proxy.Config) { c.GiveUp, c.FrameTimeout = time.Minute, time.Minute }

// PortOf returns the port of a broker's listener, 0 if it has none.
func (r *Rig) PortOf(node int32) int {
	for _, b := range r.Listeners.Brokers() {
		if b.ID == node && b.Listens != nil {
			return b.Port
		}
	}
	return 0
}

// NewRigThrough returns a rig whose proxy makes all its connections to addr, whatever the broker advertises.
func NewRigThrough(t *testing.T, broker *kfake.Cluster, addr string, change ...func(*proxy.Config)) *Rig {
	everyWay := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	r := StartRig(t, upstream.Config{Brokers: broker.ListenAddrs(), Network: everyWay}, broker, change...)
	r.Network = nil
	return r
}

// SaidOnce returns the one notice that contains a text. The log must have it once, with the remedy.
func (r *Rig) SaidOnce(t *testing.T, what, remedy string) proxy.Notice {
	t.Helper()
	r.Logged(t, what)
	var found []proxy.Notice
	for _, n := range r.Notices() {
		if strings.Contains(n.What, what) {
			found = append(found, n)
		}
	}
	if len(found) != 1 || !strings.Contains(found[0].Remedy, remedy) {
		t.Fatalf("want one notice with %q and %q, got %+v", what, remedy, r.Notices())
	}
	Expect(t, "lines in the log", r.Logs.FilterMessage(found[0].What).FilterField(zap.String("remedy", found[0].Remedy)).Len(), 1)
	return found[0]
}

var Idempotences = map[string]func(*proxy.Config){"Kafka checks sequences": Patient, "Oncegate does": WithoutIdempotence}

// WithoutIdempotence makes Oncegate check the sequences itself.
func WithoutIdempotence(c *proxy.Config) {
	c.GiveUp = time.Minute
	c.Dialer = upstream.NewDialer(upstream.Config{Brokers: c.Bootstrap, DialTimeout: patience, Idempotence: upstream.ByOncegate, Log: c.Log})
	c.Cluster = upstream.NewCluster(upstream.Config{Brokers: c.Bootstrap, DialTimeout: patience, RefreshInterval: time.Minute, Log: c.Log}, c.Dialer)
}

// StateOf returns what is told of the only one that writes.
func (r *Rig) StateOf(t *testing.T) proxy.ProducerState {
	t.Helper()
	all, _ := r.ProducerStates()
	if len(all) != 1 {
		t.Fatalf("%d producers are told: %+v", len(all), all)
	}
	return all[0]
}
