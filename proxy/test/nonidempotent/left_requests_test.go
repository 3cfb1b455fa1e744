package nonidempotent_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// stallingRig has a broker that holds the first request of a kind on a client's connection, until resume is called.
type stallingRig struct {
	*Rig
	isStalled atomic.Bool
	resume    func()
}

func newStallingRig(t *testing.T, key kmsg.Key, change ...func(*proxy.Config)) *stallingRig {
	resumed := make(chan struct{})
	broker, r := NewBroker(t), &stallingRig{resume: sync.OnceFunc(func() { close(resumed) })}
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key == key && IsFromTest(x.Request) && !r.isStalled.Swap(true) {
			<-resumed
		}
		x.Pass()
	}))
	r.Rig = NewRigBefore(t, broker, []string{addr}, change...)
	r.BrokerAddr = r.Addr().String()
	t.Cleanup(r.resume)
	return r
}

// start connects a script that sends a request for each word. It returns once the broker is stalled.
func (r *stallingRig) start(t *testing.T, words string) (*Client, *Session) {
	c := r.Dial(t)
	c.SendAtOnce(Singles(-1, -1, words))
	Eventually(t, "the broker is stalled", r.isStalled.Load)
	return c, r.SessionOf(t, c)
}

func exit(t *testing.T, c *Client, s *Session) {
	c.Conn.Close()
	Eventually(t, "the end is noticed", s.Client().MissesRecorded.Load)
}

// overdue is longer than the time after which a batch is overdue.
const overdue = 400 * time.Millisecond

// Scripts exit while the broker is slow. Each run waits behind the one before it.
func TestScriptsExitWhileTheBrokerIsSlow(t *testing.T) {
	t.Parallel()
	r := newStallingRig(t, kmsg.Produce, Patient)
	for _, words := range []string{"a b c", "d e f", "g h"} {
		c, s := r.start(t, words)
		time.Sleep(overdue)
		exit(t, c, s)
	}
	r.resume()
	r.AwaitSessions(t, 0)
	Expect(t, "log", r.Dial(t).Values(), "abcdefgh")
}

// A script's only request waits behind an earlier run. Other partitions have nothing to do with that.
func TestAScriptThatWaitsHoldsUpNoOtherPartition(t *testing.T) {
	t.Parallel()
	r := newStallingRig(t, kmsg.Produce, Patient)
	for _, words := range []string{"a b c", "d"} {
		c, s := r.start(t, words)
		Eventually(t, "its requests have arrived", func() bool { return s.Client().NamedUpTo.Load() > 0 })
		exit(t, c, s)
	}
	c := r.Dial(t)
	Expect(t, "error", c.Produce(ProduceRequest(9, -1, Plain(1, "x", Recent)))[0].Code, 0)
	r.resume()
	r.AwaitSessions(t, 1)
	Expect(t, "log", c.Values(), "abcd")
}

// The broker has not read a script's second request, since the first one waits for the followers.
func TestTheNextRunOvertakesNoRequestThatWaitsAtTheBroker(t *testing.T) {
	t.Parallel()
	r := newStallingRig(t, kmsg.Produce, Patient)
	r.isStalled.Store(true)
	first := r.Dial(t)
	first.Produce(ProduceRequest(9, 1, Plain(0, "a", Recent), Plain(1, "x", Recent)))
	r.isStalled.Store(false)
	first.Send(ProduceRequest(9, 1, Plain(1, "y", Recent)))
	Eventually(t, "the broker is stalled", r.isStalled.Load)
	first.Send(ProduceRequest(9, 1, Plain(0, "b", Recent)))
	time.Sleep(overdue)
	exit(t, first, r.SessionOf(t, first))
	time.AfterFunc(overdue, r.resume)
	c := r.Dial(t)
	Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "c", Recent)))[0], Answer{0, 0, 2})
}

// The next run begins with an equal message. That looks like a retry, but the first run's other messages won't come again.
func TestAnEqualMessageDropsNoBacklog(t *testing.T) {
	t.Parallel()
	r := newStallingRig(t, kmsg.Produce, Patient)
	first := r.Dial(t)
	first.Send(ProduceRequest(9, -1, Plain(0, "s", Recent)))
	Eventually(t, "the broker is stalled", r.isStalled.Load)
	first.Send(ProduceRequest(9, -1, Plain(0, "a", Recent)))
	time.Sleep(stamp.ShortestTimeout)
	exit(t, first, r.SessionOf(t, first))
	time.AfterFunc(overdue, r.resume)
	c := r.Dial(t)
	Expect(t, "error", c.Produce(ProduceRequest(9, -1, Plain(0, "sb", Recent+1)))[0].Code, 0)
	Expect(t, "log", c.Values(), "sab")
}

// A script exits while Oncegate still asks the broker about its topic. The client's next connection would be quicker. It may
// have a new message, or a retry.
func TestUndecidedRequestsOfAClosedConnectionGoFirst(t *testing.T) {
	t.Parallel()
	for next, log := range map[string]string{"x": "abx", "a b": "ab"} {
		t.Run(next, func(t *testing.T) {
			t.Parallel()
			r := newStallingRig(t, kmsg.Metadata, Patient)
			first, s := r.start(t, "a b")
			exit(t, first, s)
			time.AfterFunc(overdue, r.resume)
			c := r.Dial(t)
			for _, answers := range c.Burst(Singles(-1, -1, next)...) {
				Expect(t, "error", answers[0].Code, 0)
			}
			r.AwaitSessions(t, 1)
			Expect(t, "log", c.Values(), log)
		})
	}
}

// Two programs have the same client id. The first exits after the second has written. That was no retry of its messages.
func TestAScriptExitsWhileAnotherWrites(t *testing.T) {
	t.Parallel()
	r := newStallingRig(t, kmsg.Metadata, Patient)
	first, s := r.start(t, "a b")
	second := r.Dial(t)
	Expect(t, "error", second.Produce(Singles(-1, -1, "x")[0])[0].Code, 0)
	exit(t, first, s)
	r.resume()
	r.AwaitSessions(t, 1)
	Expect(t, "log", second.Values(), "xab")
}

// A closed connection hangs for longer than the next one waits. Its old values must not land behind the newer one.
func TestRequestsThatWereWaitedForInVainAreDropped(t *testing.T) {
	t.Parallel()
	r := newStallingRig(t, kmsg.Metadata, func(c *proxy.Config) { c.GiveUp = overdue })
	first, s := r.start(t, "a b")
	exit(t, first, s)
	c := r.Dial(t)
	Expect(t, "error", c.Produce(Singles(-1, -1, "x")[0])[0].Code, 0)
	r.resume()
	r.AwaitSessions(t, 1)
	Expect(t, "log", c.Values(), "x")
}

// Messages without a record key are dropped, too, since the newer connection may have stored their retries.
func TestRetriesOfRequestsThatWereWaitedForInVainAreStoredOnce(t *testing.T) {
	t.Parallel()
	r := newStallingRig(t, kmsg.Metadata, func(c *proxy.Config) { c.GiveUp = overdue })
	first, s := r.start(t, "a")
	exit(t, first, s)
	c := r.Dial(t)
	Expect(t, "error", c.Produce(Singles(-1, -1, "a")[0])[0].Code, 0)
	r.resume()
	r.AwaitSessions(t, 1)
	Expect(t, "log", c.Values(), "a")
}

// The retry waits while its first attempt is sent again, and the broker never answers that. Then the client goes.
func TestAClientLeavesWhileItsDoubtsHang(t *testing.T) {
	t.Parallel()
	var produces atomic.Int32
	broker := NewBroker(t)
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key == kmsg.Produce {
			produces.Add(1)
			<-t.Context().Done()
		}
		x.Pass()
	}))
	r := NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) { c.GiveUp = overdue })
	r.BrokerAddr = r.Addr().String()
	for range 2 {
		c, before := r.Dial(t), produces.Load()
		c.Send(ProduceRequest(9, -1, Plain(0, "a", Recent)))
		Eventually(t, "the broker has a batch", func() bool { return produces.Load() > before })
		exit(t, c, r.SessionOf(t, c))
		r.AwaitSessions(t, 0)
	}
}
