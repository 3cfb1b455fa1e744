package proxy

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/coalesce"
	"github.com/oncegate/oncegate/test/redis"
)

// lettered returns a batch without a producer id. Each letter is a message, and a small one is also its id.
func lettered(partition int32, letters string) testBatch {
	b := idempotent{pid: -1, epoch: -1}.batch(-1, letters)
	b.partition = partition
	return b
}

// tell sends each batch in a request with acks=0.
func (c *testClient) tell(batches ...string) {
	c.t.Helper()
	for _, letters := range batches {
		c.send(produceRequest(9, 0, lettered(0, letters)))
	}
}

// caughtUp waits until the earlier requests are handled. It fails if one of them got an answer.
func (c *testClient) caughtUp() {
	c.t.Helper()
	c.ask(kmsg.NewPtrApiVersionsRequest())
}

// refuseAll makes the broker refuse the requests that wait for all replicas.
func (r *rig) refuseAll(code int16) {
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		return refusal(req, code), nil, req.(*kmsg.ProduceRequest).Acks == -1
	})
}

// Keys work for a client that wants no answers, and it gets none.
func TestKeysWithoutAnswers(t *testing.T) {
	t.Parallel()
	for _, shared := range []bool{false, true} {
		a, b := twoGates(t, shared)
		c := a.dial(t)
		c.tell("ab", "ab", "X", "bc", "X")
		c.send(produceRequest(9, 0, lettered(1, "ad"), lettered(2, "Y"), lettered(3, "c")))
		c.caughtUp()
		expect(t, "with an answer", b.insist(t, lettered(0, "a")), answerOf{0, 0, 0})
		expect(t, "log", a.readPartition(t), "abXcX")
		expect(t, "log ends", a.direct(t).ends(4), []int64{5, 1, 1, 0})
	}
}

// readPartition returns the values in the first partition.
func (r *rig) readPartition(t *testing.T) (all string) {
	t.Helper()
	total := int64(0)
	for _, n := range r.direct(t).ends(testPartitions) {
		total += n
	}
	for _, record := range r.readLog(t, int(total)) {
		if record.Partition == 0 {
			all += string(record.Value)
		}
	}
	return all
}

// The broker is slow, and the client closes its connection, or Oncegate shuts down. All that the
// client has sent is stored.
func TestBacklogWithoutAnswers(t *testing.T) {
	t.Parallel()
	for _, shutdown := range []bool{false, true} {
		broker := newBroker(t)
		r := newRigBefore(t, broker, broker.ListenAddrs(), byHeader, func(c *Config) { c.GiveUp = time.Minute })
		held, release := r.holdOne()
		c, ended := r.dial(t), make(chan error, 1)
		c.tell("a")
		<-held
		const many = 50
		for i := range many {
			c.send(produceRequest(9, 0, withIDs(0, fmt.Sprint(i))))
		}
		if shutdown {
			go func() { ended <- r.Shutdown(context.Background()) }()
			eventually(t, "it shuts down", r.common.Draining.Load)
		} else {
			c.tell("a")
			ended <- c.conn.Close()
		}
		release()
		expect(t, "error", <-ended, nil)
		eventually(t, "the session is over", func() bool { return r.Stats().Connections.Load() == 0 })
		expect(t, "log end", r.direct(t).end(0), 1+many)
	}
}

// The broker does not take a batch, for a reason that acks=0 alone would not have met. The batch is
// stored all the same, and its key counts only if the broker has said so.
func TestTroubleWithoutAnswers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		trouble func(*rig)
		want    string
	}{
		"a timeout":          {func(r *rig) { r.refuseNext(wire.RequestTimedOut) }, "acb"},
		"too few replicas":   {func(r *rig) { r.refuseAll(wire.NotEnoughReplicas) }, "acab"},
		"no right to stamps": {func(r *rig) { r.refuseAll(wire.ClusterAuthorizationFailed) }, "acab"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, byHeader, func(c *Config) { c.GiveUp = time.Minute })
			client := r.dial(t)
			c.trouble(r)
			client.tell("ac", "ab")
			client.caughtUp()
			expect(t, "log", r.values(t), c.want)
		})
	}
}

// A batch has to pass after all. What is known to be stored is still left out.
func TestKnownKeysDoNotPassWithoutAnswers(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	c := r.dial(t)
	c.tell("a")
	c.caughtUp()
	r.refuseAll(wire.NotEnoughReplicas)
	c.tell("ab")
	c.caughtUp()
	expect(t, "log", r.values(t), "ab")
}

// The keys can't be looked up. A client with acks=0 would not send its messages again, so they pass.
func TestKeysAreAwayWithoutAnswers(t *testing.T) {
	t.Parallel()
	passes := func(t *testing.T, r *rig) {
		c := r.dial(t)
		c.tell("bc")
		c.caughtUp()
		expect(t, "log end", r.direct(t).end(0), 3)
		expect(t, "unchecked records", r.Stats().KeysUnchecked.Load(), 2)
		r.logged(t, "messages with acks=0 are stored without a check of their ids")
	}
	t.Run("the store is down", func(t *testing.T) {
		server := redis.Start(t)
		r := newRig(t, sharing(t, server))
		expect(t, "first", r.insist(t, lettered(0, "a")).code, 0)
		server.Kill()
		passes(t, r)
	})
	t.Run("they are being read", func(t *testing.T) {
		before := newRig(t)
		expect(t, "first", before.insist(t, lettered(0, "a")).code, 0)
		before.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			before.broker.KeepControl()
			return req.ResponseKind(), nil, true
		})
		passes(t, newRigBefore(t, before.broker, before.broker.ListenAddrs(), byHeader, func(c *Config) { c.Keys.Rebuild = true }))
	})
}

// The broker refuses a batch. The client's connection ends, so that it asks for metadata again. What it
// has sent by then is stored. If only the leader has moved, that batch is stored, too.
func TestKeyedRefusalWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	for code, want := range map[int16]string{wire.MessageTooLarge: "ba", wire.NotLeaderOrFollower: "ab"} {
		r := newRig(t, byHeader, func(c *Config) { c.GiveUp = time.Minute })
		held, release := make(chan struct{}), make(chan struct{})
		var first atomic.Bool
		r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if first.Swap(true) {
				return nil, nil, false
			}
			close(held)
			<-release
			return refusal(req, code), nil, true
		})
		c := r.dial(t)
		c.tell("a")
		<-held
		c.tell("b")
		close(release)
		c.mustBeClosed()
		eventually(t, "the session is over", func() bool { return r.Stats().Connections.Load() == 0 })
		expect(t, "again, with an answer", r.insist(t, lettered(0, "a")).code, 0)
		expect(t, "log", r.values(t), want)
	}
}

// The client can't notice that its messages are stored later and later. So Oncegate says it.
func TestClientWithoutAnswersThatIsAheadIsNamed(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		if r.broker.KeepControl(); len(r.Notices()) == 0 {
			time.Sleep(coalesce.BehindFor / 20) // the broker is far away
		}
		return nil, nil, false
	})
	c := r.dial(t)
	for i := range 40 { // each is too large to be decided together with another
		b := plain(0, "", recent)
		b.ids = fmt.Sprintf("%0*d", 300_000, i)
		c.send(produceRequest(9, 0, b))
	}
	r.saidOnce(t, "sends faster than its ids can be checked", "linger.ms")
}
