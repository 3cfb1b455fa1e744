package ids_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// tell sends each batch in a request with acks=0.
func tell(c *Client, batches ...string) {
	c.T.Helper()
	for _, letters := range batches {
		c.Send(ProduceRequest(9, 0, Lettered(0, letters)))
	}
}

// refuseAll makes the broker refuse the requests that wait for all replicas.
func refuseAll(r *Rig, code int16) {
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		return Refusal(req, code), nil, req.(*kmsg.ProduceRequest).Acks == -1
	})
}

// Ids work for a client that wants no answers, and it gets none.
func TestIDsWithoutAnswers(t *testing.T) {
	t.Parallel()
	for _, shared := range []bool{false, true} {
		a, b := twoGates(t, shared)
		c := a.Dial(t)
		tell(c, "ab", "ab", "X", "bc", "X")
		c.CaughtUp() // there is no order between partitions
		c.Send(ProduceRequest(9, 0, Lettered(1, "ad"), Lettered(2, "Y"), Lettered(3, "c")))
		c.CaughtUp()
		Expect(t, "with an answer", b.Insist(t, Lettered(0, "a")), Answer{0, 0, 0})
		Expect(t, "log", readPartition(a, t), "abXcX")
		Expect(t, "log ends", a.Direct(t).Ends(4), []int64{5, 1, 1, 0})
	}
}

// readPartition returns the values in the first partition.
func readPartition(r *Rig, t *testing.T) (all string) {
	t.Helper()
	total := int64(0)
	for _, n := range r.Direct(t).Ends(Partitions) {
		total += n
	}
	for _, record := range r.ReadLog(t, int(total)) {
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
		broker := NewBroker(t)
		r := NewRigBefore(t, broker, broker.ListenAddrs(), ByHeader, func(c *proxy.Config) { c.GiveUp = time.Minute })
		held, release := r.HoldOne(kmsg.Produce)
		c, ended := r.Dial(t), make(chan error, 1)
		tell(c, "a")
		<-held
		const many = 50
		for i := range many {
			c.Send(ProduceRequest(9, 0, WithIDs(0, fmt.Sprint(i))))
		}
		if shutdown {
			go func() { ended <- r.Shutdown(context.Background()) }()
			Eventually(t, "it shuts down", r.Common.Draining.Load)
		} else {
			tell(c, "a")
			ended <- c.Conn.Close()
		}
		release()
		Expect(t, "error", <-ended, nil)
		Eventually(t, "the session is over", func() bool { return r.Stats().Connections.Load() == 0 })
		Expect(t, "log end", r.Direct(t).End(0), 1+many)
	}
}

// The broker does not take a batch, for a reason that acks=0 alone would not have met. The batch is
// stored all the same, and its id counts only if the broker has said so.
func TestTroubleWithoutAnswers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		trouble func(*Rig)
		want    string
	}{
		"a timeout":          {func(r *Rig) { refuseNext(r, wire.RequestTimedOut) }, "acb"},
		"too few replicas":   {func(r *Rig) { refuseAll(r, wire.NotEnoughReplicas) }, "acab"},
		"no right to stamps": {func(r *Rig) { refuseAll(r, wire.ClusterAuthorizationFailed) }, "acab"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := NewRig(t, ByHeader, func(c *proxy.Config) { c.GiveUp = time.Minute })
			client := r.Dial(t)
			c.trouble(r)
			tell(client, "ac", "ab")
			client.CaughtUp()
			Expect(t, "log", r.Values(t), c.want)
		})
	}
}

// A batch has to pass after all. What is known to be stored is still left out, unless it would need a dead letter.
func TestKnownIDsDoNotPassWithoutAnswers(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader, DroppingConflicts)
	c := r.Dial(t)
	tell(c, "a")
	c.CaughtUp()
	refuseAll(r, wire.NotEnoughReplicas)
	tell(c, "ab")
	c.CaughtUp()
	Expect(t, "log", r.Values(t), "ab")
}

// The ids can't be looked up. A client with acks=0 would not send its messages again, so they pass.
func TestIDsAreAwayWithoutAnswers(t *testing.T) {
	t.Parallel()
	passes := func(t *testing.T, r *Rig) {
		c := r.Dial(t)
		tell(c, "bc")
		c.CaughtUp()
		Expect(t, "log end", r.Direct(t).End(0), 3)
	}
	t.Run("the store is down", func(t *testing.T) {
		server := redis.Start(t)
		r := NewRig(t, Sharing(t, server), NotFilling)
		Expect(t, "first", r.Insist(t, Lettered(0, "a")).Code, 0)
		server.Kill()
		passes(t, r)
		Expect(t, "unchecked records", r.Stats().IDsUnchecked.Load(), 2)
		r.Logged(t, "messages with acks=0 are stored without a check of their ids")
	})
	t.Run("they are being read", func(t *testing.T) {
		before := NewRig(t)
		Expect(t, "first", before.Insist(t, Lettered(0, "a")).Code, 0)
		before.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			before.Broker.KeepControl()
			return req.ResponseKind(), nil, true
		})
		r := podOn(t, before.Broker, ByHeader)
		passes(t, r)
		r.Logged(t, "the ids of stored messages can't be read yet")
	})
}

// The broker refuses a batch. The client's connection ends, as with Kafka alone. What it has sent by then is
// stored. If only the leader has moved, that batch is stored, too, and the connection stays.
func TestRuledRefusalWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	for code, want := range map[int16]string{wire.MessageTooLarge: "ba", wire.NotLeaderOrFollower: "ab"} {
		r := NewRig(t, ByHeader, NotFilling, func(c *proxy.Config) { c.GiveUp = time.Minute })
		held, release := make(chan struct{}), make(chan struct{})
		var first atomic.Bool
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if first.Swap(true) {
				return nil, nil, false
			}
			close(held)
			<-release
			return Refusal(req, code), nil, true
		})
		c := r.Dial(t)
		tell(c, "a")
		<-held
		tell(c, "b")
		close(release)
		if code == wire.NotLeaderOrFollower {
			c.CaughtUp()
		} else {
			c.MustBeClosed()
			r.AwaitSessions(t, 0)
		}
		Expect(t, "again, with an answer", r.Insist(t, Lettered(0, "a")).Code, 0)
		Expect(t, "log", r.Values(t), want)
	}
}
