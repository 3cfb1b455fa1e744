package telemetry

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(redis.Redialing)) }

const topic = "orders"

// rig is a server beside a proxy in front of an embedded broker.
type rig struct {
	t      *testing.T
	server *Server
	proxy  *proxy.Proxy
	broker *kfake.Cluster
	moved  map[string]bool // metrics that had a value
}

func newRig(t *testing.T, change ...func(*proxy.Config)) *rig {
	t.Helper()
	broker := fake.Start(t, kfake.SeedTopics(4, topic))
	up := upstream.Config{Brokers: broker.ListenAddrs(), DialTimeout: wait.Limit, RefreshInterval: 50 * time.Millisecond, Log: zap.NewNop()}
	dialer := upstream.NewDialer(up)
	cluster := upstream.NewCluster(up, dialer)
	cfg := proxy.Config{
		Dialer: dialer, Cluster: cluster, Bootstrap: up.Brokers,
		Listen: "127.0.0.1:0", BrokerBase: kafka.Ports(t, 1), BrokerCount: 1,
		MaxFrame: 1 << 20, MemoryBudget: 4 << 20, FrameTimeout: wait.Limit, GiveUp: wait.Limit,
		Idle: time.Minute, CacheBytes: 1 << 20, RaiseAcks: true, Stamp: true, InDoubtTTL: time.Minute, ClientIDs: 10, Log: zap.NewNop(),
	}
	for _, c := range change {
		c(&cfg)
	}
	if cfg.IDs.Journal.Dir == "" {
		cfg.IDs.Journal = journal.Config{Dir: t.TempDir(), Log: cfg.Log}
	}
	p, err := proxy.Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{t: t, proxy: p, broker: broker, moved: make(map[string]bool)}
	reachesBroker := cluster == cfg.Cluster
	cluster = cfg.Cluster
	r.server = NewServer(p, cluster, "1.2.3")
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
	})
	if reachesBroker { // until then, the page says that no broker answers
		r.eventually("Kafka answers", func() bool { return cluster.Err() == nil })
	}
	return r
}

// get sends a request to the admin server, as another pod could.
func (r *rig) get(path string) (code int, body string) {
	r.t.Helper()
	w := httptest.NewRecorder()
	r.server.ServeHTTP(w, httptest.NewRequestWithContext(r.t.Context(), http.MethodGet, path, nil))
	return w.Code, strings.TrimSpace(w.Body.String())
}

// value returns a metric's value from /metrics, or 0 if it is missing.
func (r *rig) value(series string) float64 {
	r.t.Helper()
	_, text := r.get("/metrics")
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, series+" "); ok {
			var v float64
			if _, err := fmt.Sscan(rest, &v); err != nil {
				r.t.Fatal(err)
			}
			return v
		}
	}
	return 0
}

func (r *rig) eventually(what string, is func() bool) {
	r.t.Helper()
	wait.Until(r.t, what, is)
}

func (r *rig) dial(clientID string) *raw.Conn {
	r.t.Helper()
	c, err := raw.Dial(r.proxy.Addr().String(), wait.Limit)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { c.Close() })
	c.ClientID = clientID
	return c
}

func (r *rig) producerID(c *raw.Conn) int64 {
	r.t.Helper()
	id, err := c.ProducerID()
	if err != nil {
		r.t.Fatal(err)
	}
	return id
}

// produce sends batches in one request and returns the answer for the first.
func (r *rig) produce(c *raw.Conn, batches ...*raw.Batch) raw.Answer {
	r.t.Helper()
	resp, err := c.Ask(raw.Request(batches...))
	if err != nil {
		r.t.Fatal(err)
	}
	return raw.AnswerOf(resp)
}

// batch returns a batch with one record. A producer id below zero means none.
func batch(pid int64, first int32, value string) *raw.Batch {
	b := &raw.Batch{Topic: topic, PID: pid, First: first, Values: [][]byte{[]byte(value)}}
	if pid < 0 {
		b.Epoch, b.First = -1, -1
	}
	return b
}
