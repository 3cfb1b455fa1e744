package hostile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// By default, a full memory for ids refuses all new ones, so the modest client is served only if its topic has no rule.
// With IDEMPOTENCY_BYTES, the oldest ids are forgotten, and it is served under the rule.
const (
	noIDs        = "no rule"
	keptIDs      = "a rule"
	forgottenIDs = "a rule that forgets"
)

// A greedy client fills every table of an Oncegate that has the default settings and a real memory
// limit. Oncegate must stay alive, keep serving a modest client, and lose none of its messages.
func TestEveryTableFull_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for _, c := range []struct {
		mebibytes, connections int
		ids                    string
		stateInMemory          bool
	}{
		{512, 2000, noIDs, true},
		{512, 2000, keptIDs, true},
		{512, 2000, forgottenIDs, true},
		{256, 2000, noIDs, true},
		{272, 200, keptIDs, false}, // the ids take 74 MiB, so there is no room for more connections
		{272, 200, forgottenIDs, false},
	} {
		t.Run(fmt.Sprintf("%d MiB, %s", c.mebibytes, c.ids), func(t *testing.T) {
			box := newContainer(t, c.mebibytes<<20)
			broker, direct := audited.Cluster(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "modest", "left-out"), kfake.SeedTopics(greedyPartitions, "greedy", "other"))
			env := []string{"LOG_LEVEL=info", "FRAME_TIMEOUT=10m"}
			switch c.ids {
			case keptIDs:
				env = append(env, "IDEMPOTENCY_KEYS=greedy header:id enforce dead-letter=left-out")
			case forgottenIDs:
				env = append(env, "IDEMPOTENCY_KEYS=modest,greedy header:id enforce dead-letter=left-out", "IDEMPOTENCY_BYTES=64MiB")
			}
			if c.stateInMemory {
				env = append(env, "STATE_DIR="+folderInMemory(t))
			}
			g := &greedy{t: t, Gate: gate.Start(t, box.program, broker.ListenAddrs(), "127.0.0.1", env...)}
			m := startModest(t, g.Gate)
			for _, fill := range []struct {
				what string
				do   func()
			}{
				{"ids", g.fillIDs},
				{"producers", g.fillProducers},
				{"topics", g.inventTopics},
				{"connections", func() { g.connect(c.connections) }},
				{"open copies", g.leaveEarly},
				{"decompressed batches and dead letters", func() { g.together(g.inflate, g.inflate, g.inflate, g.repeat, g.repeat) }},
				{"requests, and decompressed batches", func() { g.holdBudget(); g.together(g.inflate, g.inflate, g.inflate) }},
			} {
				fill.do()
				served := m.acknowledged.Load()
				wait.Until(t, "the modest client is served", func() bool { return m.acknowledged.Load() > served+5 || !g.Running() })
				if !g.Running() {
					t.Fatalf("killed by %s", fill.what)
				}
				t.Logf("%s: the peak is %d MiB, the longest wait %v", fill.what, box.peak(), time.Duration(m.longest.Swap(0)).Round(time.Millisecond))
			}
			m.stop()
			stored := audited.ReadAll(t, audited.Open(t, direct, "modest", audit.Selection{}))
			if int64(len(stored)) != m.acknowledged.Load() {
				t.Errorf("%d messages are acknowledged, and %d stored", m.acknowledged.Load(), len(stored))
			}
			for n, e := range stored {
				if string(e.Value) != strconv.Itoa(n) {
					t.Fatalf("message %d is %s", n, e.Value)
				}
			}
		})
	}
}

// folderInMemory returns a folder like the chart's STATE_DIR.
func folderInMemory(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "oncegate-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// modest is a client that sends one small, compressed message after the other.
type modest struct {
	acknowledged, longest atomic.Int64
	stop                  func()
}

func startModest(t *testing.T, g *gate.Gate) *modest {
	c, err := raw.Dial(g.Bootstrap(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	c.ClientID = "modest"
	m, end := new(modest), make(chan struct{})
	var running sync.WaitGroup
	m.stop = sync.OnceFunc(func() {
		close(end)
		c.SetDeadline(time.Now().Add(wait.Limit))
		running.Wait()
		c.Close()
	})
	t.Cleanup(m.stop)
	running.Go(func() {
		for n := 0; ; n++ {
			began, id := time.Now(), strconv.Itoa(n)
			resp, err := c.Ask(raw.Request(&raw.Batch{Topic: "modest", PID: -1, ID: id, Values: [][]byte{[]byte(id)}, Snappy: true}))
			if err != nil || raw.AnswerOf(resp).Code != 0 {
				t.Errorf("the modest client gets %v, %v", resp, err)
				return
			}
			m.acknowledged.Add(1)
			m.longest.Store(max(m.longest.Load(), int64(time.Since(began))))
			select {
			case <-end:
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	})
	return m
}

// greedy is a client that takes all it can get. Only the topic "greedy" may have a rule.
type greedy struct {
	*gate.Gate
	t *testing.T
}

const greedyPartitions = 500

func (g *greedy) dial() *raw.Conn {
	c, err := raw.Dial(g.Bootstrap(), 2*time.Minute)
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { c.Close() })
	return c
}

// ask sends a request, and reports whether it was answered.
func (g *greedy) ask(c *raw.Conn, req *kmsg.ProduceRequest) bool {
	_, err := c.Ask(req)
	if err != nil {
		g.t.Errorf("the greedy client: %v", err)
	}
	return err == nil
}

// together runs each function with a connection of its own.
func (g *greedy) together(all ...func(*raw.Conn)) {
	var running sync.WaitGroup
	for _, f := range all {
		c := g.dial()
		running.Go(func() { f(c) })
	}
	running.Wait()
}

// compressed returns a request with one compressed batch.
func compressed(topic string, all []kmsg.Record) *kmsg.ProduceRequest {
	var body bytes.Buffer
	// At a lower level, the requests of inflate are too large for the extra memory, and wait for the budget.
	w, _ := gzip.NewWriterLevel(&body, gzip.BestCompression)
	w.Write(batches.Records(all...))
	w.Close()
	header := batches.Plain()
	header.Attributes, header.FirstTimestamp, header.MaxTimestamp = int16(kgo.CodecGzip), time.Now().UnixMilli(), time.Now().UnixMilli()
	req := raw.Request(&raw.Batch{Topic: topic})
	req.Topics[0].Partitions[0].Records = batches.Encode(header, len(all), body.Bytes())
	return req
}

func withID(id string, value []byte) kmsg.Record {
	return kmsg.Record{Value: value, Headers: []kmsg.Header{{Key: "id", Value: []byte(id)}}}
}

// different returns records with different ids.
func different(prefix, count int) []kmsg.Record {
	all := make([]kmsg.Record, count)
	for i := range all {
		all[i] = withID(fmt.Sprint(prefix, "-", i), []byte("x"))
	}
	return all
}

func (g *greedy) fillIDs() {
	c := g.dial()
	for n := 0; n < 90 && g.ask(c, compressed("greedy", different(n, 20_000))); n++ {
	}
}

func (g *greedy) fillProducers() {
	c := g.dial()
	for pid := range int64(800) {
		all := make([]*raw.Batch, greedyPartitions)
		for i := range all {
			all[i] = &raw.Batch{Topic: "other", Partition: int32(i), PID: 1_000_000 + pid, Values: [][]byte{{1}}}
		}
		if !g.ask(c, raw.Request(all...)) {
			return
		}
	}
}

func (g *greedy) inventTopics() {
	c := g.dial()
	for n := range 300 {
		req := raw.Request(&raw.Batch{PID: int64(2_000_000 + n), Values: [][]byte{{1}}})
		req.Topics = slices.Repeat(req.Topics, 1000)
		for i := range req.Topics {
			req.Topics[i].Topic = fmt.Sprint(n, "-", i, strings.Repeat("t", 200))
		}
		if !g.ask(c, req) {
			return
		}
	}
}

// connect opens connections, and uses each.
func (g *greedy) connect(count int) {
	req := raw.Request(&raw.Batch{Topic: "other", PID: -1, Values: [][]byte{{1}}})
	for n := 0; n < count && g.ask(g.dial(), req); n++ {
	}
}

// leaveEarly closes connections before their batches are answered.
func (g *greedy) leaveEarly() {
	req := compressed("other", different(0, 20_000))
	open := g.Metric(g.t, "oncegate_connections")
	for n := range 30 {
		c := g.dial()
		c.ClientID = fmt.Sprint("leaver-", n)
		g.ask(c, req)
		for range 4 {
			c.Send(req)
		}
		c.Close()
		wait.Until(g.t, "the session has ended", func() bool { return g.Metric(g.t, "oncegate_connections") <= open })
	}
}

// inflate sends small batches that are huge when they are decompressed.
func (g *greedy) inflate(c *raw.Conn) {
	value := make([]byte, 1<<20)
	for n := range 3 {
		all := make([]kmsg.Record, 31)
		for i := range all {
			all[i] = withID(fmt.Sprint(c.LocalAddr(), n, i), value)
		}
		g.ask(c, compressed("greedy", all))
	}
}

// repeat sends a batch that makes many dead letters. Its id is the first of fillIDs, since a full memory takes no new one.
func (g *greedy) repeat(c *raw.Conn) {
	g.ask(c, compressed("greedy", slices.Repeat([]kmsg.Record{withID("0-0", []byte("x"))}, 100_000)))
}

// holdBudget sends large requests without their last byte, until some have to wait for memory.
func (g *greedy) holdBudget() {
	const size = 8 << 20
	unfinished := make([]byte, size)
	binary.BigEndian.PutUint32(unfinished, size)
	binary.BigEndian.PutUint16(unfinished[6:], 9) // a Produce request of that version
	var writers sync.WaitGroup
	g.t.Cleanup(writers.Wait) // after their connections are closed
	waits := g.Metric(g.t, "oncegate_budget_waits_total")
	for range 40 {
		c := g.dial()
		writers.Go(func() { c.Write(unfinished) })
	}
	wait.Until(g.t, "the budget is used up", func() bool { return g.Metric(g.t, "oncegate_budget_waits_total") >= waits+5 })
}
