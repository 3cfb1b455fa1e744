package proxy

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/stopwatch"
	"github.com/oncegate/oncegate/proxy/stats"
)

// The time that Oncegate adds is counted, for one request in stopwatch.TimedEach. The broker's time is
// not.
func TestAddedLatency(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	const slow = 40 * time.Millisecond
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		time.Sleep(slow) // SleepControl has a data race if one call follows another
		return nil, nil, false
	})
	c := r.dial(t)
	pid := c.producerID()
	var before time.Duration
	for i := range int32(2 * stopwatch.TimedEach) {
		begun := time.Now()
		c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, first: i, count: 1}))
		took := time.Since(begun)
		_, sum, _ := r.Stats().Added.Read()
		if added := sum - before; added > took-slow || (added > 0) != (i%stopwatch.TimedEach == 0) {
			t.Errorf("%v were added to request %d, which took %v, and the broker %v of that", added, i, took, slow)
		}
		before = sum
	}
	count, _, upTo := r.Stats().Added.Read()
	expect(t, "requests timed", count, 2)
	expect(t, "within the longest bound", upTo[len(upTo)-1], 2)
}

// The time that a request waits for another one of its producer counts as added by Oncegate.
func TestWaitingIsAddedLatency(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig()
		time.Sleep(time.Second) // the stopwatch takes the time 0 for "not timed"
		const slow = 40 * time.Millisecond
		c := r.dial(t)
		known := c.producerID()
		for i := range int32(stopwatch.TimedEach - 1) { // so that the waiting request is timed
			c.produce(produceRequest(9, -1, testBatch{partition: 1, pid: known, first: i, count: 1}))
		}
		pid := c.producerID()
		r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.SleepControl(func() { time.Sleep(slow) })
			return nil, nil, false
		})
		first := produceRequest(9, -1, testBatch{partition: 0, pid: pid, first: 0, count: 1})
		id := c.send(first)
		eventually(t, "the first is forwarded", func() bool { return r.Stats().Forwarded.Load() == stopwatch.TimedEach })
		// The second batch of a new producer waits until the first is answered.
		second := produceRequest(9, -1, testBatch{partition: 0, pid: pid, first: 1, count: 1})
		last := c.send(second)
		c.receive(first, id)
		expect(t, "second", answersOf(c.receive(second, last)), []answerOf{{0, 0, 1}})
		expect(t, "batches that waited", r.Stats().Waited.Load(), 1)
		if count, sum, _ := r.Stats().Added.Read(); count != 2 || sum < slow/2 {
			t.Errorf("%v were added to %d requests, of which one waited for %v", sum, count, slow)
		}
	})
}

// InFlight and Budget report the batches in flight and their memory.
func TestInFlightIsReported(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, first: 0, count: 1}))
	eventually(t, "no memory is used at rest", func() bool {
		used, _ := r.Budget()
		return used == 0
	})
	_, size := r.Budget()
	expect(t, "memory", size, r.cfg.MemoryBudget)
	release := make(chan struct{})
	r.holdProduce(release)
	ids := make(map[int32]*kmsg.ProduceRequest)
	var bytes int64
	for i := range int32(3) {
		req := produceRequest(9, -1, testBatch{partition: 0, pid: pid, first: 1 + i, count: 1})
		ids[c.send(req)] = req
		bytes += int64(len(req.AppendTo(nil)))
	}
	eventually(t, "three batches are in flight", func() bool { return r.InFlight() == 3 })
	if used, _ := r.Budget(); used < bytes {
		t.Errorf("%d bytes of memory are used by requests of %d", used, bytes)
	}
	close(release)
	for id := c.next - 2; id <= c.next; id++ {
		c.receive(ids[id], id)
	}
	expect(t, "in flight", r.InFlight(), 0)
	eventually(t, "the memory is given back", func() bool { used, _ := r.Budget(); return used == 0 })
}

// Retries and errors are counted by client id, up to a limit of ids.
func TestRetriesAndErrorsByClient(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.ClientIDs = 2 })
	refuse := func(code int16) {
		r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.ProduceResponse)
			topic := kmsg.NewProduceResponseTopic()
			topic.Topic = testTopic
			part := kmsg.NewProduceResponseTopicPartition()
			part.ErrorCode = code
			topic.Partitions = append(topic.Partitions, part)
			resp.Topics = append(resp.Topics, topic)
			return resp, nil, true
		})
	}
	for _, name := range []string{"good", "bad\xff", "one too many", "another", "and another"} {
		c := r.dial(t)
		c.name = name
		pid := c.producerID()
		req := produceRequest(9, -1, testBatch{partition: 0, pid: pid, count: 1})
		c.produce(req)
		if name == "good" {
			continue // neither retries nor errors
		}
		c.produce(req)
		refuse(wire.NotEnoughReplicas)
		c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, first: 1, count: 1}))
		// Oncegate forwards it, and the broker refuses it: the batch before it is not stored.
		c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: pid, first: 2, count: 1}))
	}
	got := make(map[string]stats.ClientCounts)
	r.Stats().Clients.Each(func(id string, counts stats.ClientCounts) { got[id] = counts })
	one := stats.ClientCounts{Retries: 1, Errors: map[int16]uint64{19: 1, 45: 1}}
	two := stats.ClientCounts{Retries: 2, Errors: map[int16]uint64{19: 2, 45: 2}}
	expect(t, "counts", got, map[string]stats.ClientCounts{"bad\uFFFD": one, "one too many": one, stats.OtherClients: two})
}

// A retry that only the broker recognises is counted as one. A stamped batch is not.
func TestBrokersDuplicateIsARetry(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.ClientIDs = 2 })
	c := r.dial(t)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		topic := kmsg.NewProduceResponseTopic()
		topic.Topic = testTopic
		part := kmsg.NewProduceResponseTopicPartition()
		part.ErrorCode = wire.DuplicateSequenceNumber
		topic.Partitions = append(topic.Partitions, part)
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
	c.produce(produceRequest(9, -1, testBatch{partition: 0, pid: c.producerID(), count: 1}))
	c.produce(produceRequest(9, -1, plain(1, "abc", 1000)))
	expect(t, "stamped", r.Stats().Stamped.Load(), 1)
	expect(t, "as they came", r.Stats().Forwarded.Load(), 1)
	r.Stats().Clients.Each(func(id string, counts stats.ClientCounts) {
		expect(t, "counts of "+id, counts, stats.ClientCounts{Retries: 1, Errors: map[int16]uint64{}})
	})
}

// A client's only connection breaks. Its retry goes to the broker, which may have restarted
// meanwhile. It counts all the same.
func TestForwardedRetryIsCounted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for retries := range uint64(2) {
		c := r.dial(t)
		expect(t, "answer", c.produce(produceRequest(9, -1, testBatch{pid: 7, count: 1})), []answerOf{{0, 0, 0}})
		expect(t, "counted", r.Stats().Confirmed.Load(), retries)
		c.conn.Close()
		eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	}
}
