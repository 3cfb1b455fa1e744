package proxy_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/report/stopwatch"
	"github.com/oncegate/oncegate/proxy/stats"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// The time that Oncegate adds is counted, for one request in stopwatch.TimedEach. The broker's time is
// not.
func TestAddedLatency(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	const slow = 40 * time.Millisecond
	r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		time.Sleep(slow) // SleepControl has a data race if one call follows another
		return nil, nil, false
	})
	c := r.Dial(t)
	pid := c.ProducerID()
	var before time.Duration
	for i := range int32(2 * stopwatch.TimedEach) {
		begun := time.Now()
		c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, First: i, Count: 1}))
		took := time.Since(begun)
		_, sum, _ := r.Stats().Added.Read()
		if added := sum - before; added > took-slow || (added > 0) != (i%stopwatch.TimedEach == 0) {
			t.Errorf("%v were added to request %d, which took %v, and the broker %v of that", added, i, took, slow)
		}
		before = sum
	}
	count, _, upTo := r.Stats().Added.Read()
	Expect(t, "requests timed", count, 2)
	Expect(t, "within the longest bound", upTo[len(upTo)-1], 2)
}

// The time that a request waits for another one of its producer counts as added by Oncegate.
func TestWaitingIsAddedLatency(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig()
		time.Sleep(time.Second) // the stopwatch takes the time 0 for "not timed"
		const slow = 40 * time.Millisecond
		c := r.Dial(t)
		known := c.ProducerID()
		for i := range int32(stopwatch.TimedEach - 1) { // so that the waiting request is timed
			c.Produce(ProduceRequest(9, -1, Batch{Partition: 1, PID: known, First: i, Count: 1}))
		}
		pid := c.ProducerID()
		r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.SleepControl(func() { time.Sleep(slow) })
			return nil, nil, false
		})
		first := ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, First: 0, Count: 1})
		id := c.Send(first)
		Eventually(t, "the first is forwarded", func() bool { return r.Stats().Forwarded.Load() == stopwatch.TimedEach })
		// The second batch of a new producer waits until the first is answered.
		second := ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, First: 1, Count: 1})
		last := c.Send(second)
		c.Receive(first, id)
		Expect(t, "second", AnswersOf(c.Receive(second, last)), []Answer{{0, 0, 1}})
		Expect(t, "batches that waited", r.Stats().Waited.Load(), 1)
		if count, sum, _ := r.Stats().Added.Read(); count != 2 || sum < slow/2 {
			t.Errorf("%v were added to %d requests, of which one waited for %v", sum, count, slow)
		}
	})
}

// InFlight and Budget report the batches in flight and their memory.
func TestInFlightIsReported(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, First: 0, Count: 1}))
	Eventually(t, "no memory is used at rest", func() bool {
		used, _ := r.Budget()
		return used == 0
	})
	_, size := r.Budget()
	Expect(t, "memory", size, r.Config.MemoryBudget)
	release := make(chan struct{})
	r.HoldProduce(release)
	ids := make(map[int32]*kmsg.ProduceRequest)
	var bytes int64
	for i := range int32(3) {
		req := ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, First: 1 + i, Count: 1})
		ids[c.Send(req)] = req
		bytes += int64(len(req.AppendTo(nil)))
	}
	Eventually(t, "three batches are in flight", func() bool { return r.InFlight() == 3 })
	if used, _ := r.Budget(); used < bytes {
		t.Errorf("%d bytes of memory are used by requests of %d", used, bytes)
	}
	close(release)
	for id := c.Next - 2; id <= c.Next; id++ {
		c.Receive(ids[id], id)
	}
	Expect(t, "in flight", r.InFlight(), 0)
	Eventually(t, "the memory is given back", func() bool { used, _ := r.Budget(); return used == 0 })
}

// Retries and errors are counted by client id, up to a limit of ids.
func TestRetriesAndErrorsByClient(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.ClientIDs = 2 })
	refuse := func(code int16) {
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.ProduceResponse)
			topic := kmsg.NewProduceResponseTopic()
			topic.Topic = Topic
			part := kmsg.NewProduceResponseTopicPartition()
			part.ErrorCode = code
			topic.Partitions = append(topic.Partitions, part)
			resp.Topics = append(resp.Topics, topic)
			return resp, nil, true
		})
	}
	for _, name := range []string{"good", "bad\xff", "one too many", "another", "and another"} {
		c := r.Dial(t)
		c.Name = name
		pid := c.ProducerID()
		req := ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, Count: 1})
		c.Produce(req)
		if name == "good" {
			continue // neither retries nor errors
		}
		c.Produce(req)
		refuse(wire.NotEnoughReplicas)
		c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, First: 1, Count: 1}))
		// Oncegate forwards it, and the broker refuses it: the batch before it is not stored.
		c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: pid, First: 2, Count: 1}))
	}
	got := make(map[string]stats.ClientCounts)
	r.Stats().Clients.Each(func(id string, counts stats.ClientCounts) { got[id] = counts })
	one := stats.ClientCounts{Retries: 1, Errors: map[int16]uint64{19: 1, 45: 1}}
	two := stats.ClientCounts{Retries: 2, Errors: map[int16]uint64{19: 2, 45: 2}}
	Expect(t, "counts", got, map[string]stats.ClientCounts{"bad\uFFFD": one, "one too many": one, stats.OtherClients: two})
}

// A retry that only the broker recognises is counted as one. A stamped batch is not.
func TestBrokersDuplicateIsARetry(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.ClientIDs = 2 })
	c := r.Dial(t)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		topic := kmsg.NewProduceResponseTopic()
		topic.Topic = Topic
		part := kmsg.NewProduceResponseTopicPartition()
		part.ErrorCode = wire.DuplicateSequenceNumber
		topic.Partitions = append(topic.Partitions, part)
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
	c.Produce(ProduceRequest(9, -1, Batch{Partition: 0, PID: c.ProducerID(), Count: 1}))
	c.Produce(ProduceRequest(9, -1, Plain(1, "abc", 1000)))
	Expect(t, "stamped", r.Stats().Stamped.Load(), 1)
	Expect(t, "as they came", r.Stats().Forwarded.Load(), 1)
	r.Stats().Clients.Each(func(id string, counts stats.ClientCounts) {
		Expect(t, "counts of "+id, counts, stats.ClientCounts{Retries: 1, Errors: map[int16]uint64{}})
	})
}

// A client's only connection breaks. Its retry goes to the broker, which may have restarted
// meanwhile. It counts all the same.
func TestForwardedRetryIsCounted(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	for retries := range uint64(2) {
		c := r.Dial(t)
		Expect(t, "answer", c.Produce(ProduceRequest(9, -1, Batch{PID: 7, Count: 1})), []Answer{{0, 0, 0}})
		Expect(t, "counted", r.Stats().Confirmed.Load(), retries)
		c.Conn.Close()
		Eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	}
}
