package proxy

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/fake"
)

// idempotent is a producer with a producer id. Each letter is a message. A small one is also its id,
// and a capital has none.
type idempotent struct {
	pid   int64
	epoch int16
}

func (p idempotent) batch(first int32, letters string) testBatch {
	b := plain(0, letters, recent)
	b.pid, b.epoch, b.first = p.pid, p.epoch, first
	if letters >= "a" {
		for _, v := range letters {
			b.ids += string(v) + " "
		}
	}
	return b
}

// withoutMemory starts another proxy before the same broker, as after a kill without STATE_DIR.
func (r *rig) withoutMemory(t *testing.T) *rig {
	t.Helper()
	return newRigBefore(t, r.broker, r.broker.ListenAddrs(), byHeader)
}

// holdOne keeps the next Produce request from the broker until release is called. Other connections
// go on.
func (r *rig) holdOne() (held <-chan struct{}, release func()) {
	arrived, goOn := make(chan struct{}), make(chan struct{})
	var holds atomic.Bool
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		if !holds.Swap(true) {
			close(arrived)
			fake.Hold(r.broker, goOn)
		}
		return nil, nil, false
	})
	return arrived, func() { close(goOn) }
}

// Oncegate loses its keys. Kafka alone would recognise an idempotent producer's retries, so they are
// stored once. An equal new message is no retry.
func TestIdempotentProducerAcrossAKill(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		batches []string // the last one is new; all before it are sent again
		retried int      // from this one on
		want    string
	}{
		"from the first batch":    {[]string{"ab", "c", "d"}, 0, "abcd"},
		"in the middle":           {[]string{"ab", "c", "d", "e"}, 1, "abcde"},
		"equal ones without ids":  {[]string{"X", "X", "XX", "X"}, 1, "XXXXX"},
		"after one was left out":  {[]string{"ab", "b", "ac", "d", "e"}, 2, "abcde"},
		"the first one shortened": {[]string{"aab", "c", "d"}, 0, "abcd"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, byHeader)
			p := idempotent{pid: r.dial(t).producerID()}
			var all []testBatch
			first := int32(0)
			for _, letters := range c.batches {
				all, first = append(all, p.batch(first, letters)), first+int32(len(letters))
			}
			for _, b := range all[:len(all)-1] {
				expect(t, "before", r.insist(t, b).code, 0)
			}
			r = r.withoutMemory(t)
			for _, b := range all[c.retried:] {
				expect(t, "after", r.insist(t, b).code, 0)
			}
			expect(t, "log", r.values(t), c.want)
		})
	}
}

// The messages have no timestamps, so the log can't be searched by time.
func TestIdempotentProducerWithoutTimestamps(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	p := idempotent{pid: r.dial(t).producerID()}
	send := func(first int32, letters string) {
		b := p.batch(first, letters)
		b.timestamp = -1
		expect(t, letters, r.insist(t, b).code, 0)
	}
	send(0, "ab")
	send(2, "ac")
	r = r.withoutMemory(t)
	send(2, "ac")
	expect(t, "log", r.values(t), "abc")
}

// A batch of the killed process reaches the broker only after its retry.
func TestIdempotentBatchInFlightAtAKill(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ second, late, want string }{
		"with ids":               {"b", "cd", "abcd"},
		"without ids":            {"X", "XX", "aXXX"},
		"after one was left out": {"a", "cd", "acd"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, byHeader)
			old := r.dial(t)
			p := idempotent{pid: old.producerID()}
			for first, letters := range []string{"a", c.second} {
				expect(t, "before", old.produce(produceRequest(9, -1, p.batch(int32(first), letters)))[0].code, 0)
			}
			held, release := r.holdOne()
			late := produceRequest(9, -1, p.batch(2, c.late))
			id := old.send(late)
			<-held
			expect(t, "the retry", r.withoutMemory(t).insist(t, p.batch(2, c.late)).code, 0)
			release()
			old.receive(late, id)
			expect(t, "log", r.values(t), c.want)
		})
	}
}

// Oncegate's user may not read the topic. Kafka still recognises the retries.
func TestIdempotentProducerWithoutTheRightToRead(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	r.broker.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
		resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: testTopic, Partitions: []kmsg.DescribeProducersResponseTopicPartition{{ErrorCode: wire.TopicAuthorizationFailed}}}}
		return resp, nil, true
	})
	p := idempotent{pid: r.dial(t).producerID()}
	expect(t, "before", []int16{r.insist(t, p.batch(0, "a")).code, r.insist(t, p.batch(1, "X")).code}, []int16{0, 0})
	r = r.withoutMemory(t)
	expect(t, "after", []int16{r.insist(t, p.batch(1, "X")).code, r.insist(t, p.batch(2, "X")).code}, []int16{0, 0})
	expect(t, "log", r.values(t), "aXX")
	r.logged(t, "can't read what an idempotent producer has stored before Oncegate started")
}

// A key is pending in a slot of the producer's, and the producer begins a new epoch. Kafka lets nobody
// fill that slot any more, so the record gets another one at once.
func TestPendingKeyOfAnOldEpoch(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	c := r.dial(t)
	p := idempotent{pid: c.producerID()}
	r.refuseNext(wire.RequestTimedOut)
	expect(t, "no success", c.produce(produceRequest(9, -1, p.batch(0, "a")))[0].code, wire.RequestTimedOut)
	p.epoch++
	expect(t, "a new epoch", c.produce(produceRequest(9, -1, p.batch(0, "b")))[0].code, 0)
	expect(t, "again", r.insist(t, p.batch(1, "a")).code, 0)
	expect(t, "log", r.values(t), "ba")
	expect(t, "unchecked records", r.Stats().KeysUnchecked.Load(), 0)
}

// Once a record was left out, messages without a key need STATE_DIR. The log says so. New records
// don't count as duplicates, though they are read back.
func TestProducerOutOfStepIsNamed(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	p := idempotent{pid: r.dial(t).producerID()}
	for first, letters := range []string{"a", "a", "X"} {
		expect(t, letters, r.insist(t, p.batch(int32(first), letters)).code, 0)
	}
	expect(t, "left out", []uint64{r.Stats().KeysLeftOut.Load(), r.Stats().Duplicates.Load()}, []uint64{1, 1})
	r.logged(t, "a retry of its messages without an id can be stored twice")
	r.saidOnce(t, "if Oncegate is restarted without enforce", "STATE_DIR")
}

// A producer's records have old timestamps, as in a backfill. To find its batches, Oncegate reads only
// the end of the partition.
func TestLittleIsReadForOldTimestamps(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	direct := r.direct(t)
	for range 20 {
		direct.produce(produceRequest(9, 1, plain(0, strings.Repeat("z", 1000), recent)))
	}
	p := idempotent{pid: r.dial(t).producerID()}
	send := func(r *rig, first int32, letters string) {
		b := p.batch(first, letters)
		b.timestamp -= time.Hour.Milliseconds()
		expect(t, letters, r.insist(t, b).code, 0)
	}
	send(r, 0, "a")
	var early atomic.Bool
	r.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if r.broker.KeepControl(); req.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset < 19_000 {
			early.Store(true)
		}
		return nil, nil, false
	})
	send(r.withoutMemory(t), 1, "ab")
	expect(t, "log end", direct.end(0), 20_002)
	expect(t, "the beginning was read", early.Load(), false)
}
