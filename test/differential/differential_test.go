package differential

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"pgregory.net/rapid"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/upstream"
)

var batches = flag.Int("batches", 1500, "the least number of batches to compare")

// gate is an Oncegate in this process. The tests can restart it and evict its windows.
type gate struct {
	upstream []string
	port     int
	cluster  *upstream.Cluster
	dialer   *upstream.Dialer
	proxy    *proxy.Proxy
}

// newGate runs an Oncegate until the test ends.
func newGate(t *testing.T, brokers []string) *gate {
	t.Helper()
	port, err := kafka.FreePorts(5)
	if err != nil {
		t.Fatal(err)
	}
	up := upstream.Config{Brokers: brokers, ClientID: "oncegate", DialTimeout: 5 * time.Second, RefreshInterval: time.Minute, Log: zap.NewNop()}
	g := &gate{upstream: up.Brokers, port: port, dialer: upstream.NewDialer(up)}
	g.cluster = upstream.NewCluster(up, g.dialer)
	g.start(t)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { g.cluster.Run(ctx) })
	t.Cleanup(func() {
		g.stop()
		cancel()
		running.Wait()
	})
	<-g.cluster.Ready()
	return g
}

func (g *gate) start(t testing.TB) {
	var err error
	g.proxy, err = proxy.Start(proxy.Config{
		Dialer: g.dialer, Cluster: g.cluster, Bootstrap: g.upstream,
		Listen: "127.0.0.1:0", BrokerBase: g.port, BrokerCount: 5,
		MaxFrame: 1 << 20, MemoryBudget: 16 << 20, FrameTimeout: time.Minute, GiveUp: 10 * time.Second,
		CacheBytes: 1 << 20, Idle: time.Hour, RaiseAcks: true, Log: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
}

func (g *gate) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	g.proxy.Shutdown(ctx)
}

// Oncegate's answers must be equal to Kafka's, and so must the logs. Two differences are
// allowed:
//
//   - A broker answers OUT_OF_ORDER to a retry that is older than the last five batches.
//     Oncegate acknowledges it if it finds the batch in the log.
//   - A producer that the broker doesn't know may begin with any sequence. Oncegate then answers
//     with error 7, since an earlier batch may be on its way, and stores the batch when it comes
//     again. If the earlier one comes meanwhile, the logs differ, and the history ends there.
func TestDifferential(t *testing.T) {
	t.Parallel()
	c := kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1})
	for n := range sideBySide {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			playHistories(t, c, fmt.Sprint("differential-", n), *batches/sideBySide)
		})
	}
}

// sideBySide is how many histories are played at once. Most of the time is spent waiting for
// answers.
const sideBySide = 4

// playHistories compares random histories, of as many batches at least.
func playHistories(t *testing.T, c *kafka.Cluster, name string, batches int) {
	g := newGate(t, c.Bootstrap())

	compared, histories, old := 0, 0, 0
	for round := 0; compared < batches && !t.Failed(); round++ {
		// Oncegate searches the log for old retries: a short log is searched sooner.
		topic := fmt.Sprint(name, "-", round)
		c.CreateTopic(t, topic, 2, nil)
		rapid.Check(t, func(rt *rapid.T) {
			if compared >= batches && !t.Failed() {
				return
			}
			h := draw(rt, rapid.IntRange(5, 60).Draw(rt, "operations"))
			histories++
			fault := compare(t, g, c, topic, h, &compared, &old)
			if fault != "" {
				rt.Fatalf("%s in\n%v\nkept as %s", fault, h, keep(h, fault))
			}
		})
	}
	t.Logf("%d histories, %d batches compared, %d old retries found in the log", histories, compared, old)
}

// compare plays a history on both sides. It returns the first difference, or "".
func compare(t testing.TB, g *gate, c *kafka.Cluster, topic string, h history, compared, old *int) string {
	direct := &side{addr: c.Bootstrap()[0], topic: topic, partition: 0}
	gated := &side{addr: g.proxy.Addr().String(), topic: topic, partition: 1}
	defer direct.close()
	defer gated.close()
	setup, err := raw.Dial(direct.addr, exchangeTimeout)
	if err != nil {
		t.Fatal(err)
	}
	defer setup.Close()
	for range 3 {
		pid, err := setup.ProducerID()
		if err != nil {
			t.Fatal(err)
		}
		direct.pids, gated.pids = append(direct.pids, pid), append(gated.pids, pid)
	}
	ungatedLog, gatedLog := partitionLog{setup, topic, direct.partition}, partitionLog{setup, topic, gated.partition}
	direct.base, gated.base = ungatedLog.end(t), gatedLog.end(t)
	var found []string // lines that the log must hold
	for n, o := range h {
		switch o.kind {
		case restart:
			gated.close()
			g.stop()
			g.start(t)
			gated.addr = g.proxy.Addr().String()
			continue
		case evict:
			g.proxy.Evict()
			continue
		}
		want, err := direct.play(o)
		if err != nil {
			t.Fatal(err)
		}
		got, err := gated.play(o)
		if err == nil && want[0].code == 0 && got[0].code == 7 {
			if o.kind == swap {
				return ""
			}
			got, err = gated.play(o)
		}
		if err != nil {
			return fmt.Sprintf("operation %d, %v: %v", n+1, o, err)
		}
		for i := range want {
			*compared++
			if want[i].code == 45 && got[i].code == 0 {
				*old++
				found = append(found, gated.lines(o, i, got[i].offset)...)
				continue
			}
			if got[i] != want[i] {
				return fmt.Sprintf("operation %d, %v: Kafka says %v, Oncegate %v", n+1, o, want[i], got[i])
			}
		}
	}
	setup.SetDeadline(time.Now().Add(exchangeTimeout))
	a, b := ungatedLog.read(t, direct.base), gatedLog.read(t, gated.base)
	if !slices.Equal(a, b) {
		return fmt.Sprintf("the logs differ:\nKafka\n%s\nOncegate\n%s", strings.Join(a, "\n"), strings.Join(b, "\n"))
	}
	for _, line := range found {
		if !slices.Contains(b, line) {
			return fmt.Sprintf("Oncegate says that the log holds %s:\n%s", line, strings.Join(b, "\n"))
		}
	}
	return ""
}

// lines returns the lines that read returns for a stored batch. The batch is the one that
// answer i of an operation belongs to.
func (s *side) lines(o op, i int, offset int64) (all []string) {
	if o.kind == swap && i == 0 {
		o = *o.next
	}
	for n, value := range s.batch(o).Values {
		all = append(all, fmt.Sprintf("%s@%d", value, offset+int64(n)))
	}
	return all
}

// keep writes a history that shows a difference into the folder of the core's dialogues. A
// person can then turn it into a new dialogue.
func keep(h history, fault string) string {
	path := filepath.Join("..", "..", "dedup", "testdata", "differential.found")
	text := "# " + strings.ReplaceAll(fault, "\n", "\n# ") + "\n" + h.String() + "\n"
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return err.Error()
	}
	return path
}
