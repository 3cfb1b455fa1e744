package clients

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// cell is one run of a library.
type cell struct {
	library    Library
	idempotent bool
	codec      string
	strike     string
	leader     int32 // the broker that leads the partition
	// disturb breaks something in the middle of the run. It returns when the remaining
	// records may be sent.
	disturb   func(*testing.T)
	disturbed bool
	back      <-chan struct{} // closed when the broker that was killed is back

	report   *referee.Report
	faults   int             // between client and Oncegate
	arrived  kafka.Successes // at the side of a client without idempotence, if Oncegate is killed
	answered atomic.Int64
	mu       sync.Mutex
	trouble  string // the library's first error
}

// losesAcks reports whether answers get lost between the client and Oncegate.
func (c *cell) losesAcks() bool {
	return c.strike == lostAcks || c.strike == emulated || c.strike == ownLogin
}

func (c *cell) name() string {
	return fmt.Sprintf("%s/idempotent=%v/%s", strings.ReplaceAll(c.library.Name, "/", "-"), c.idempotent, c.codec)
}

// The records of a cell. There is a pause after each burst.
const (
	records   = 200
	burstSize = 5
	pause     = 15 * time.Millisecond
	starting  = 50 * time.Millisecond // between records, until the first is acknowledged
)

// Limits on the time that a cell takes.
const (
	startLimit   = 20 * time.Second // for the first answer, after half of the records
	produceLimit = 2 * time.Minute
	consumeLimit = 30 * time.Second
)

// run runs a cell with its own Oncegate. A control runs without one.
func (w *world) run(t *testing.T, c *cell) {
	g := <-w.gates
	t.Cleanup(func() { w.gates <- g }) // last, once the fault proxies have freed its ports
	topic := fmt.Sprintf("cell-%d", time.Now().UnixNano())
	w.cluster.CreateTopicOn(t, topic, c.leader, c.leader%3+1, (c.leader+1)%3+1)

	bootstrap := w.cluster.FaultyBootstrap()
	near := &faults.Plan{}
	if c.strike == controlOfAll {
		near = w.breakFar(t, limited)
	} else {
		if c.losesAcks() && c.idempotent {
			near = kafka.Plan(t, limited)
		} else if c.losesAcks() {
			near = kafka.Plan(t, hungUp)
		} else if c.strike == sidecarKill && !c.idempotent {
			near.Received = c.arrived.Add
		}
		for port := g.Port; port <= g.Port+gate.BrokerPorts; port++ {
			kafka.Break(t, port, near)
		}
		bootstrap = []string{fmt.Sprintf("%s:%d", kafka.FaultyHost, g.Port)}
	}
	if c.strike == sidecarKill {
		c.disturb = func(t *testing.T) {
			g.Kill()
			g.Restart(t)
		}
	}
	if c.strike == sidecarStop {
		c.disturb = func(t *testing.T) {
			if !g.Terminate(wait.Limit) {
				t.Error("Oncegate has not stopped by itself")
			}
			g.Restart(t)
		}
	}
	// At least one fault must happen, even if the library sends only a few requests.
	if c.strike == controlOfAll || c.losesAcks() && c.idempotent {
		near.Next(faults.LoseAck)
	}
	// With the client's own login, a fault near the broker may leave no answer to lose.
	if c.losesAcks() && !c.idempotent || c.strike == ownLogin {
		near.Next(faults.CutAfter)
	}
	history := c.produce(t, bootstrap, topic)
	near.Stop()
	c.faults = near.Count()
	if c.back != nil {
		<-c.back
	}
	log := w.read(t, topic)
	c.check(t, history, log)
	if n := w.compressed(t, c, topic, len(log)); n < len(log)/2 {
		t.Errorf("%d of %d records are compressed by %s", n, len(log), c.codec)
	}
	if c.strike != controlOfAll {
		c.consume(t, g.Bootstrap(), topic, log)
	}
	w.sum.add(c)
}

// produce lets the library send all records, and calls disturb in the middle. Without
// idempotence, two producers share the partition and the client id.
func (c *cell) produce(t *testing.T, bootstrap []string, topic string) *referee.History {
	ctx, cancel := context.WithTimeout(t.Context(), produceLimit)
	defer cancel()
	history := referee.NewHistory()
	names := []string{topic}
	if !c.idempotent && c.library.Name != Kcat.Name { // kcat reads its input in blocks, so two of them would start late
		names = append(names, topic+"-2nd")
	}
	var producers []*Producer
	var silent atomic.Int32 // producers without an answer; some end if a fault strikes while they start
	for _, name := range names {
		silent.Add(1)
		started := sync.OnceFunc(func() { silent.Add(-1) })
		p, err := c.library.Start(ctx, Job{Bootstrap: bootstrap, Topic: topic, Client: topic, Idempotent: c.idempotent, Codec: c.codec}, func(a Answer) {
			c.answer(history, name, a)
			started()
		})
		if err != nil {
			t.Fatal(err)
		}
		producers = append(producers, p)
	}
	for i := range records {
		at := i % len(names)
		r := referee.Record{Client: names[at], Seq: int64(i / len(names))}
		send := producers[at].Send
		if IsEqual(r.Seq) {
			send = producers[at].SendEqual
			history.SentEqual(r, "", EqualValue(topic))
			r.Client = topic // both send the same
		} else {
			history.Sent(r)
		}
		if send(0, r.Client, r.Seq) != nil {
			break // Close says why
		}
		switch {
		case silent.Load() > 0 && i < records/2:
			time.Sleep(starting) // some libraries read answers only when they have a record to send
		case i%burstSize == burstSize-1:
			time.Sleep(pause)
		}
		if i == records/2 {
			wait.For(startLimit, func() bool { return silent.Load() == 0 })
		}
		if c.disturb != nil && !c.disturbed && (silent.Load() == 0 && c.answered.Load() >= records/10 || i >= records/2) {
			c.disturbed = true
			c.disturb(t)
		}
	}
	for _, p := range producers {
		if err := p.Close(); err != nil {
			c.complain(err.Error())
		}
	}
	return history
}

// answer records a producer's answer.
func (c *cell) answer(history *referee.History, client string, a Answer) {
	ack := referee.Ack{Client: client, Seq: a.Seq, Partition: a.Partition, Offset: a.Offset}
	ack.Offset = max(ack.Offset, -1) // any negative offset says that it is not known
	if a.Err != nil {
		ack.Error = a.Err.Error()
		c.complain(ack.Error)
	}
	history.Ack(ack)
	c.answered.Add(1)
}

// complain keeps the first error.
func (c *cell) complain(trouble string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.trouble == "" {
		c.trouble = trouble
	}
}

// read returns the topic's log, read directly from Kafka.
func (w *world) read(t *testing.T, topic string) (log []audit.Entry) {
	t.Helper()
	w.cluster.AwaitStored(t, topic)
	client, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	all, err := audit.OpenTopic(ctx, client, topic, audit.Selection{})
	if err != nil {
		t.Fatal(err)
	}
	for e, err := range all.Entries(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		e.Value = bytes.Clone(e.Value)
		log = append(log, e)
	}
	return log
}

// compressed counts the records of the topic whose batch has the cell's codec.
// Libraries don't compress a batch if that makes it no smaller.
func (w *world) compressed(t *testing.T, c *cell, topic string, records int) (n int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.Bootstrap()...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for seen := 0; seen < records; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if Codecs[r.Attrs.CompressionType()] == c.codec {
				n++
			}
			seen++
		})
	}
	return n
}

// check compares the log with the answers that the library got.
func (c *cell) check(t *testing.T, history *referee.History, log []audit.Entry) {
	t.Helper()
	checker, err := referee.NewChecker(history)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range log {
		checker.Add(e)
	}
	r := checker.Report()
	c.report = r
	if c.strike == controlOfAll {
		if r.TooMany() == 0 {
			t.Errorf("the faults caused no duplicates, so the test has shown nothing:\n%v", r)
		}
		return
	}
	reordered := r.Reordered
	if !c.idempotent && !c.library.InOrder {
		reordered = 0 // it changes the order itself when it retries
	}
	// Some libraries throw a success away if they read it together with the connection's end. Their
	// retry is then stored again.
	unread := c.arrived.Unread(r.Acked)
	if unread > 0 {
		t.Logf("%d records are stored twice, and %d successes were never read", r.TooMany(), unread)
	}
	if r.Missing()+max(0, r.TooMany()-max(0, unread))+r.WrongOffset+r.Corrupt+r.NeverSent+reordered > 0 {
		t.Errorf("not every record is stored once, in order, at the acknowledged offset:\n%v", r)
	}
	// A library may give up while a partition has no leader. Then its program gets an error.
	if r.Acked+r.Failed != records || r.Failed > 0 && c.strike != brokerKill {
		t.Errorf("%d of %d records are acknowledged: %s\n%v", r.Acked, records, c.trouble, r)
	}
	if c.losesAcks() && c.faults == 0 {
		t.Error("no fault happened near the client")
	}
	for _, e := range log {
		if (e.ProducerID < 0) != (c.strike == emulated) {
			t.Errorf("the record at %v has the producer id %d", e.Place(), e.ProducerID)
			break
		}
	}
}

// consume lets the library read the topic through Oncegate.
func (c *cell) consume(t *testing.T, bootstrap, topic string, log []audit.Entry) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), consumeLimit)
	defer cancel()
	n, wrong := 0, ""
	err := c.library.Consume(ctx, bootstrap, topic, len(log), func(partition int32, offset int64, value []byte) {
		if n < len(log) && wrong == "" {
			if e := log[n]; partition != 0 || offset != e.Offset || !bytes.Equal(value, e.Value) {
				wrong = fmt.Sprintf("read %q at offset %d, the log holds %q at %d", value, offset, e.Value, e.Offset)
			}
		}
		n++
	})
	if wrong == "" && err != nil {
		wrong = err.Error()
	}
	if wrong == "" && n != len(log) {
		wrong = fmt.Sprintf("%d of %d records were read", n, len(log))
	}
	if wrong != "" {
		t.Errorf("consuming: %s", wrong)
	}
}
