package nonidempotent_test

import (
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

func raiseAuto(c *proxy.Config) { c.LowerAcks = true }

// Too few replicas are in sync. Kafka alone stores the batches with acks=1.
func TestRaisedAcksCostNoMessage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		settings []func(*proxy.Config)
		acks     int16
		code     int16
		log      string
	}{
		"auto":     {[]func(*proxy.Config){raiseAuto}, 1, wire.None, "abc"},
		"on":       {nil, 1, wire.NotEnoughReplicas, ""},
		"acks=all": {[]func(*proxy.Config){raiseAuto}, -1, wire.NotEnoughReplicas, ""},
		"a rule":   {[]func(*proxy.Config){raiseAuto, ByHeader}, 1, wire.NotEnoughReplicas, ""},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := b.NewRig(append(c.settings, Patient)...)
				withoutReplicas(r)
				client := r.Dial(t)
				for _, answers := range client.Burst(Singles(c.acks, -1, "a b c")...) {
					Expect(t, "error", answers[0].Code, c.code)
				}
				Expect(t, "log", client.Values(), c.log)
			})
		})
	}
}

// slowFollowers makes a broker wait in vain for its followers.
type slowFollowers struct {
	areSlow  atomic.Bool
	isCutOff atomic.Bool // the first leader still takes acks=1, but the log will not have those batches
	lastAcks atomic.Int32
}

func withSlowFollowers(r *Rig) *slowFollowers {
	f, leader := new(slowFollowers), r.Broker.LeaderFor(Topic, 0)
	r.LagsWhile(&f.areSlow)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		produce := req.(*kmsg.ProduceRequest)
		f.lastAcks.Store(int32(produce.Acks))
		switch {
		case !f.areSlow.Load() && !f.isCutOff.Load() || r.Broker.CurrentNode() != leader:
			return nil, nil, false
		case produce.Acks == 1:
			return Refusal(req, wire.None), nil, f.isCutOff.Load()
		}
		r.Broker.SleepControl(func() { time.Sleep(time.Duration(produce.TimeoutMillis) * time.Millisecond) })
		return Refusal(req, wire.RequestTimedOut), nil, true
	})
	return f
}

// write sends a value with acks=1, and returns the acks with which the broker has got it.
func (f *slowFollowers) write(t *testing.T, c *Client, value string) int32 {
	t.Helper()
	c.Conn.SetDeadline(time.Now().Add(time.Minute))
	Expect(t, "error", c.Produce(ProduceRequest(9, 1, Plain(0, value, Recent)))[0].Code, 0)
	return f.lastAcks.Load()
}

// A follower hangs. Only one batch waits for it, however many connections write. Soon after it is back, acks are raised again.
func TestABatchWaitsBrieflyForASlowFollower(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(Patient, raiseAuto)
		followers, c := withSlowFollowers(r), r.Dial(t)
		Expect(t, "with healthy followers", followers.write(t, c, "a"), -1)
		followers.areSlow.Store(true)
		for i, value := range "bcdefghijklmnopq" {
			began := time.Now()
			Expect(t, "meanwhile", followers.write(t, r.Dial(t), string(value)), 1)
			Expect(t, "it has waited", time.Since(began) >= 2*time.Second, i == 0)
			time.Sleep(3 * time.Second)
		}
		followers.areSlow.Store(false)
		time.Sleep(1100 * time.Millisecond)
		Expect(t, "afterwards", followers.write(t, c, "r"), -1)
		Expect(t, "log", c.Values(), "abcdefghijklmnopqr")
	})
}

func TestRedpandaGetsNoShortTimeout(t *testing.T) {
	t.Parallel()
	for clusterID, isShort := range map[string]bool{"kafka": true, "redpanda.1": false} {
		InBubble(t, func(t *testing.T, b *Bubble) {
			broker := b.NewBroker(kfake.ClusterID(clusterID))
			r := b.NewRigBefore(broker, broker.ListenAddrs(), Patient, raiseAuto)
			var shortest atomic.Int32
			shortest.Store(math.MaxInt32)
			r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				r.Broker.KeepControl()
				shortest.Store(min(shortest.Load(), req.(*kmsg.ProduceRequest).TimeoutMillis))
				return nil, nil, false
			})
			c := r.Dial(t)
			c.Burst(Singles(1, -1, "a b c")...)
			Expect(t, "log", c.Values(), "abc")
			Expect(t, clusterID+" gets less time than the client gave", shortest.Load() < Singles(1, -1, "a")[0].TimeoutMillis, isShort)
		})
	}
}

// Web requests send equal messages, and wait for one second. Only the first one fails. Kafka alone stores all.
func TestEqualMessagesWhileAFollowerHangs(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(Patient, raiseAuto)
		followers := withSlowFollowers(r)
		followers.areSlow.Store(true)
		click := func() *kmsg.ProduceRequest { return ProduceRequest(9, 1, Plain(0, "a", time.Now().UnixMilli())) }
		first := r.Dial(t)
		first.Send(click())
		time.Sleep(time.Second)
		first.Conn.Close()
		for range 3 {
			time.Sleep(1200 * time.Millisecond)
			c := r.Dial(t)
			c.Conn.SetDeadline(time.Now().Add(time.Second))
			Expect(t, "error", c.Produce(click())[0].Code, 0)
			c.Conn.Close()
		}
		followers.areSlow.Store(false)
		Expect(t, "log", r.Dial(t).Values(), "aaaa")
	})
}

// A leader is cut off from the other brokers, and goes on taking acks=1. With Kafka alone, c is lost, too.
func TestAReplacedLeaderGetsNoLoweredBatches(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		broker := b.NewBroker(kfake.NumBrokers(2))
		r := b.NewRigBefore(broker, broker.ListenAddrs(), Patient, raiseAuto, func(c *proxy.Config) { c.BrokerCount = 2 })
		leader := broker.LeaderFor(Topic, 0)
		dial := func(node int32) *Client { return r.DialAs(t, fmt.Sprint("127.0.0.1:", r.PortOf(node)), "test") }
		followers, c := withSlowFollowers(r), dial(leader)
		followers.write(t, c, "a")
		followers.areSlow.Store(true)
		followers.isCutOff.Store(true)
		Expect(t, "before the election", followers.write(t, c, "b"), 1)
		Expect(t, "move", broker.MoveTopicPartition(Topic, 0, 1-leader), nil)
		followers.areSlow.Store(false) // the new leader's are healthy
		time.Sleep(1100 * time.Millisecond)
		Expect(t, "after it", followers.write(t, c, "c"), -1)
		Expect(t, "log", dial(1-leader).Values(), "ac")
		time.Sleep(2 * time.Second) // the former leader still waits
	})
}

// Only the leader has a batch, and its client misses the success. The retry is skipped only if the log still has it.
func TestRetryOfABatchThatOnlyTheLeaderHad(t *testing.T) {
	t.Parallel()
	for name, isLost := range map[string]bool{"it is still there": false, "it is lost with its leader": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := NewRig(t, Patient, raiseAuto)
			c, batch := r.Dial(t), ProduceRequest(9, 1, Plain(0, "a", Recent))
			lowered, release := make(chan struct{}), make(chan struct{})
			var requests atomic.Int32
			r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				r.Broker.KeepControl()
				switch requests.Add(1) {
				case 1:
					return Refusal(req, wire.NotEnoughReplicas), nil, true
				case 2:
					close(lowered)
					r.Broker.SleepControl(func() { <-release })
					success := Refusal(req, wire.None).(*kmsg.ProduceResponse)
					firstAnswer(success).BaseOffset = 0
					return success, nil, isLost
				}
				return nil, nil, false
			})
			c.Send(batch)
			<-lowered
			c.Conn.Close()
			Eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == 1 })
			close(release)
			r.AwaitSessions(t, 0)

			c = r.Dial(t)
			Expect(t, "the retry", c.Produce(batch), []Answer{{0, 0, 0}})
			Expect(t, "log", c.Values(), "a")
		})
	}
}

// Oncegate is killed, and the followers stay away. The retry goes into its old slot with acks=1, and its client misses that success, too.
func TestRetryAfterAKillWhileFollowersAreAway(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ isLost, isKilledAgain bool }{
		"it is still there":             {false, false},
		"it is lost with its leader":    {true, false},
		"it is still there, and a kill": {false, true},
		"it is lost, and a kill":        {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, client, handled := NewUnanswered(t, []bool{false})
			batch := ProduceRequest(9, 1, Plain(0, "a", Recent))
			client.Send(batch)
			Eventually(t, "it is in flight", handled)
			exit(t, client, first.SessionOf(t, client)) // the journal then has its receipts, and not its bytes

			var isLowered atomic.Bool
			release := make(chan struct{})
			first.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				first.Broker.KeepControl()
				if req.(*kmsg.ProduceRequest).Acks == -1 {
					return Refusal(req, wire.NotEnoughReplicas), nil, !isLowered.Load()
				}
				if isLowered.Swap(true) {
					return nil, nil, false
				}
				first.Broker.SleepControl(func() { <-release })
				success := Refusal(req, wire.None).(*kmsg.ProduceResponse)
				firstAnswer(success).BaseOffset = 0
				return success, nil, c.isLost
			})
			r := first.KillForLong(t, Patient, raiseAuto)
			client = r.Dial(t)
			client.Send(batch)
			Eventually(t, "the retry has acks=1", isLowered.Load)
			exit(t, client, r.SessionOf(t, client))
			close(release)
			r.AwaitSessions(t, 0)
			if c.isKilledAgain {
				r = r.Kill(t)
			}

			client = r.Dial(t)
			Expect(t, "the next retry", client.Produce(batch), []Answer{{0, 0, 0}})
			Expect(t, "log", client.Values(), "a")
		})
	}
}

// A client has its success for such a batch. After a kill, an equal message is new.
func TestLoweredSuccessLeavesNoReceipt(t *testing.T) {
	t.Parallel()
	r := NewJournaled(t, NewBroker(t), t.TempDir(), raiseAuto)
	broker, batch := withoutReplicas(r.Rig), ProduceRequest(9, 1, Plain(0, "a", Recent))
	Expect(t, "the first", r.Dial(t).Produce(batch), []Answer{{0, 0, 0}})
	broker.restore()
	Expect(t, "the second", r.Kill(t).Dial(t).Produce(batch), []Answer{{0, 0, 1}})
}
