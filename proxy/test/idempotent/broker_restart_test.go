package idempotent_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// After a restart, a broker remembers only the newest batch of each producer, and calls the
// retry of an older one out of order. But the log has the batch. The client must get a
// success, and must not store its records a second time.
func TestRetryThatTheBrokerForgot(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	for i := range int32(3) {
		c.Produce(ProduceRequest(9, -1, Batch{PID: pid, First: i, Count: 1}))
	}
	c.Conn.Close()
	Eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	newest := ProduceRequest(9, -1, Batch{PID: pid, First: 2, Count: 1})
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		older := string(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) != string(newest.Topics[0].Partitions[0].Records)
		return Refusal(req, 45), nil, older
	})
	c = r.Dial(t)
	for i := range int32(3) {
		Expect(t, "retry", c.Produce(ProduceRequest(9, -1, Batch{PID: pid, First: i, Count: 1})), []Answer{{0, 0, int64(i)}})
	}
	Expect(t, "log end", c.End(0), 3)
	Expect(t, "retries that are counted", r.Stats().Confirmed.Load(), 3)
	Expect(t, "duplicates on the status page", len(r.Stats().Stopped.Last()), 3)
}

// Much has been written to the partition within a minute. Oncegate knows where the batch is,
// so it must not read the rest while the client waits.
func TestForgottenBatchIsFoundAtOnce_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	r := NewRig(t)
	c, now := r.Dial(t), time.Now().UnixMilli()
	const pid = 7
	send := func(first int32) []Answer {
		return c.Produce(ProduceRequest(9, -1, Batch{PID: pid, First: first, Count: 1, Timestamp: now}))
	}
	direct, much := r.Direct(t), int64(500_000)
	for range 5 {
		Expect(t, "others", direct.Produce(ProduceRequest(9, -1, Batch{PID: -1, Epoch: -1, First: -1, Count: int32(much / 5), Timestamp: now}))[0].Code, 0)
	}
	for i := range int32(2) {
		Expect(t, "answer", send(i), []Answer{{0, 0, much + int64(i)}})
	}
	c.Conn.Close()
	Eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	refusePartition0(r, 1)
	var reads atomic.Int32
	r.Broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		reads.Add(1)
		return nil, nil, false
	})
	c = r.Dial(t)
	Expect(t, "retry", send(0), []Answer{{0, 0, much}})
	Expect(t, "reads", reads.Load(), 1)
}

// If the log may not be read, the broker's refusal stands. The client may then store the batch twice,
// so the log says it, once for each producer.
func TestForgottenBatchThatCantBeRead(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c, now := r.Dial(t), time.Now().UnixMilli()
	send := func(first int32) []Answer {
		return c.Produce(ProduceRequest(9, -1, Batch{PID: 7, First: first, Count: 1, Timestamp: now}))
	}
	send(0)
	send(1)
	c.Conn.Close()
	Eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	r.ForbidReading()
	refusePartition0(r, 2)
	c = r.Dial(t)
	for range 2 {
		Expect(t, "retry", send(0), []Answer{{0, 45, -1}})
	}
	Expect(t, "warnings", r.Logs.FilterMessageSnippet("calls out of order").Len(), 1)
}

// forgottenBatch returns a stored batch that the broker calls out of order.
func forgottenBatch(r *Rig, t *testing.T) *kmsg.ProduceRequest {
	t.Helper()
	c, now := r.Dial(t), time.Now().UnixMilli()
	batch := func(first int32) *kmsg.ProduceRequest {
		return ProduceRequest(9, -1, Batch{PID: 7, First: first, Count: 1, Timestamp: now})
	}
	c.Produce(batch(0))
	c.Produce(batch(1))
	c.Conn.Close()
	Eventually(t, "nobody is connected", func() bool { return r.Stats().Connections.Load() == 0 })
	refusePartition0(r, 2)
	return batch(0)
}

// All brokers have restarted. The leader is back, but a follower isn't, so the batch that the leader
// has forgotten can't be read yet. After the broker's error, the client would store it again.
func TestForgottenBatchWhileAFollowerLags(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.GiveUp = time.Minute })
	retry := forgottenBatch(r, t)
	var lags atomic.Bool
	lags.Store(true)
	r.LagsWhile(&lags)
	c := r.Dial(t)
	c.Send(retry)
	c.MustBeClosed()
	lags.Store(false)
	Expect(t, "retry", r.Dial(t).Produce(retry), []Answer{{0, 0, 0}})
}

// The connection to the leader breaks while Oncegate looks for a forgotten batch.
func TestForgottenBatchWhenTheSearchBreaksOff(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.GiveUp = time.Minute })
	retry := forgottenBatch(r, t)
	r.Broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, errors.New("it stops"), true })
	Expect(t, "retry", r.Dial(t).Produce(retry), []Answer{{0, 0, 0}})
}

// A search that runs out of time or breaks off proves nothing, so the client has to send again. It gets the broker's error
// only if that goes on for minutes.
func TestForgottenBatchWhenSearchesHaveNoResult(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failure error // without one, the broker does not answer
		lasts   bool
	}{
		"slow":            {nil, false},
		"broken":          {errors.New("it stops"), false},
		"broken for good": {errors.New("it stops"), true},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := b.NewRig(func(c *proxy.Config) { c.GiveUp = 2 * time.Second })
				retry := forgottenBatch(r, t)
				var isWell atomic.Bool
				r.Broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
					r.Broker.KeepControl()
					return nil, c.failure, !isWell.Load()
				})
				for range 3 {
					client := r.Dial(t)
					client.Send(retry)
					client.MustBeClosed()
				}
				if !c.lasts {
					isWell.Store(true)
					Expect(t, "retry", r.Dial(t).Produce(retry), []Answer{{0, 0, 0}})
					return
				}
				time.Sleep(5 * time.Minute)
				Expect(t, "retry", r.Dial(t).Produce(retry), []Answer{{0, 45, -1}})
				r.Logged(t, "may store it twice")
			})
		})
	}
}

// A follower hangs, so a new producer's first batch times out. Oncegate needs to know nothing about
// its retry, and must not delay it with questions that would hang, too.
func TestRetryOfAFirstBatchAsksNothing(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	c := r.Dial(t)
	first := ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 7), nil, true })
	for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.ListOffsets, kmsg.DescribeProducers} {
		r.Broker.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
			t.Errorf("Oncegate sent %s", key.Name())
			return nil, nil, false
		})
	}
	Expect(t, "answer", c.Produce(first), []Answer{{0, 7, -1}})
	Expect(t, "retry", r.Dial(t).Produce(first), []Answer{{0, 0, 0}})
}
