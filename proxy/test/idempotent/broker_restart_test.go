package proxy

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/tier"
)

// After a restart, a broker remembers only the newest batch of each producer, and calls the
// retry of an older one out of order. But the log has the batch. The client must get a
// success, and must not store its records a second time.
func TestRetryThatTheBrokerForgot(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	pid := c.producerID()
	for i := range int32(3) {
		c.produce(produceRequest(9, -1, testBatch{pid: pid, first: i, count: 1}))
	}
	c.conn.Close()
	eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	newest := produceRequest(9, -1, testBatch{pid: pid, first: 2, count: 1})
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		older := string(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) != string(newest.Topics[0].Partitions[0].Records)
		return refusal(req, 45), nil, older
	})
	c = r.dial(t)
	for i := range int32(3) {
		expect(t, "retry", c.produce(produceRequest(9, -1, testBatch{pid: pid, first: i, count: 1})), []answerOf{{0, 0, int64(i)}})
	}
	expect(t, "log end", c.end(0), 3)
	expect(t, "retries that are counted", r.Stats().Confirmed.Load(), 3)
	expect(t, "duplicates on the status page", len(r.Stats().Stopped.Last()), 3)
}

// Much has been written to the partition within a minute. Oncegate knows where the batch is,
// so it must not read the rest while the client waits.
func TestForgottenBatchIsFoundAtOnce(t *testing.T) {
	tier.WithoutRace(t)
	t.Parallel()
	r := newRig(t)
	c, now := r.dial(t), time.Now().UnixMilli()
	const pid = 7
	send := func(first int32) []answerOf {
		return c.produce(produceRequest(9, -1, testBatch{pid: pid, first: first, count: 1, timestamp: now}))
	}
	direct, much := r.direct(t), int64(500_000)
	for range 5 {
		expect(t, "others", direct.produce(produceRequest(9, -1, testBatch{pid: -1, epoch: -1, first: -1, count: int32(much / 5), timestamp: now}))[0].code, 0)
	}
	for i := range int32(2) {
		expect(t, "answer", send(i), []answerOf{{0, 0, much + int64(i)}})
	}
	c.conn.Close()
	eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	r.refusePartition0(1)
	var reads atomic.Int32
	r.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		reads.Add(1)
		return nil, nil, false
	})
	c = r.dial(t)
	expect(t, "retry", send(0), []answerOf{{0, 0, much}})
	expect(t, "reads", reads.Load(), 1)
}

// If the log can't be read, the broker's refusal stands. The client may then store the batch twice,
// so the log says it, once for each producer.
func TestForgottenBatchThatCantBeRead(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c, now := r.dial(t), time.Now().UnixMilli()
	send := func(first int32) []answerOf {
		return c.produce(produceRequest(9, -1, testBatch{pid: 7, first: first, count: 1, timestamp: now}))
	}
	send(0)
	send(1)
	c.conn.Close()
	eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	r.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		return nil, errors.New("the connection breaks"), true
	})
	r.refusePartition0(2)
	c = r.dial(t)
	for range 2 {
		expect(t, "retry", send(0), []answerOf{{0, 45, -1}})
	}
	expect(t, "warnings", r.logs.FilterMessageSnippet("calls out of order").Len(), 1)
}

// forgottenBatch returns a stored batch that the broker calls out of order.
func (r *rig) forgottenBatch(t *testing.T) *kmsg.ProduceRequest {
	t.Helper()
	c, now := r.dial(t), time.Now().UnixMilli()
	batch := func(first int32) *kmsg.ProduceRequest {
		return produceRequest(9, -1, testBatch{pid: 7, first: first, count: 1, timestamp: now})
	}
	c.produce(batch(0))
	c.produce(batch(1))
	c.conn.Close()
	eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	r.refusePartition0(2)
	return batch(0)
}

// All brokers have restarted. The leader is back, but a follower isn't, so the batch that the leader
// has forgotten can't be read yet. After the broker's error, the client would store it again.
func TestForgottenBatchWhileAFollowerLags(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.GiveUp = time.Minute })
	retry := r.forgottenBatch(t)
	var lags atomic.Bool
	lags.Store(true)
	r.lagsWhile(&lags)
	c := r.dial(t)
	c.send(retry)
	c.mustBeClosed()
	lags.Store(false)
	expect(t, "retry", r.dial(t).produce(retry), []answerOf{{0, 0, 0}})
}

// The connection to the leader breaks while Oncegate looks for a forgotten batch.
func TestForgottenBatchWhenTheSearchBreaksOff(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.GiveUp = time.Minute })
	retry := r.forgottenBatch(t)
	r.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, errors.New("it stops"), true })
	expect(t, "retry", r.dial(t).produce(retry), []answerOf{{0, 0, 0}})
}

// A follower hangs, so a new producer's first batch times out. Oncegate needs to know nothing about
// its retry, and must not delay it with questions that would hang, too.
func TestRetryOfAFirstBatchAsksNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.dial(t)
	first := produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 7), nil, true })
	for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.ListOffsets, kmsg.DescribeProducers} {
		r.broker.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
			t.Errorf("Oncegate sent %s", key.Name())
			return nil, nil, false
		})
	}
	expect(t, "answer", c.produce(first), []answerOf{{0, 7, -1}})
	expect(t, "retry", r.dial(t).produce(first), []answerOf{{0, 0, 0}})
}
