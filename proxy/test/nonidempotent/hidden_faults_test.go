package nonidempotent_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// newElectingRig returns a rig with two brokers. Broker 0 leads, and the rig's clients connect to it.
func newElectingRig(t *testing.T, b *Bubble, change ...func(*proxy.Config)) *Rig {
	broker := b.NewBroker(kfake.NumBrokers(2))
	Expect(t, "broker 0 leads", broker.MoveTopicPartition(Topic, 0, 0), nil)
	return b.NewRigBefore(broker, broker.ListenAddrs()[1:], append(change, Patient, func(c *proxy.Config) { c.BrokerCount = 2 })...)
}

// The leader moves away and back while a client stays on one connection.
func TestElectionsAreHidden(t *testing.T) {
	t.Parallel()
	for name, stamps := range map[string]bool{"stamps": true, "control": false} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := newElectingRig(t, b, func(c *proxy.Config) { c.Stamp = stamps })
				c := r.Dial(t)
				c.WarmUp()
				Expect(t, "broker 1 leads", r.Broker.MoveTopicPartition(Topic, 0, 1), nil)
				got := c.Burst(Singles(1, -1, "a b c d e f g")...)
				if !stamps {
					Expect(t, "error", got[0][0].Code, wire.NotLeaderOrFollower)
					return
				}
				Expect(t, "broker 0 leads again", r.Broker.MoveTopicPartition(Topic, 0, 0), nil)
				for i, answer := range append(got, c.Burst(Singles(1, -1, "h i")...)...) {
					Expect(t, "answer", answer, []Answer{{0, 0, int64(1 + i)}})
				}
				Expect(t, "log", c.Values(), "wabcdefghi")
			})
		})
	}
}

// A client with acks=0 is not told of the new leader.
func TestElectionWithoutAcks(t *testing.T) {
	t.Parallel()
	for log, raises := range map[string]bool{"wabc": true, "w": false} {
		t.Run(log, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := newElectingRig(t, b, func(c *proxy.Config) { c.RaiseAcks0 = raises })
				c := r.Dial(t)
				c.WarmUp()
				Expect(t, "broker 1 leads", r.Broker.MoveTopicPartition(Topic, 0, 1), nil)
				c.SendAtOnce(Singles(0, -1, "a b c"))
				c.Conn.Close()
				time.Sleep(5 * time.Second)
				Expect(t, "broker 0 leads again", r.Broker.MoveTopicPartition(Topic, 0, 0), nil)
				Expect(t, "log", r.Dial(t).Values(), log)
			})
		})
	}
}

// For three seconds, the brokers give no producer id. An error would let newer messages overtake the retry.
func TestProducerIDIsWaitedFor(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r, until := b.NewRig(Patient), time.Now().Add(3*time.Second)
		var refused atomic.Int32
		r.Broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			const loadInProgress = 14
			resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
			resp.ErrorCode = loadInProgress
			refused.Add(1)
			return resp, nil, time.Now().Before(until)
		})
		got := r.Dial(t).Burst(Singles(1, -1, "a b")...)
		Expect(t, "answers", got, [][]Answer{{{0, 0, 0}}, {{0, 0, 1}}})
		Expect(t, "some requests were refused", refused.Load() > 1, true)
	})
}

// Two batches are stored, and the connection breaks. Like a broker that has restarted, the leader then knows only
// the last one. The log shows that the first is stored.
func TestBrokerRemembersOnlyTheLastBatch(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	var produces atomic.Int32
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key != kmsg.Produce {
			x.Pass()
			return
		}
		switch produces.Add(1) {
		case 2:
			x.Forward()
		case 3:
			x.Forward()
			refuseStamps(&Rig{Broker: broker}, wire.OutOfOrderSequenceNumber, func(int64) bool { return true })
			x.Cut()
		default:
			x.Pass()
		}
	}))
	r := NewRigBefore(t, broker, []string{addr}, Patient)
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t)
	r.KeepSending()
	c.WarmUp()
	first := c.Send(produceValues("a"))
	Eventually(t, "the first is on its way", func() bool { return produces.Load() == 2 })
	c.Send(produceValues("b"))
	for i := range int32(2) {
		Expect(t, "answer", AnswersOf(c.Receive(produceValues("a"), first+i)), []Answer{{0, 0, int64(1 + i)}})
	}
	Expect(t, "log", c.Values(), "wab")
}

// A client closes its connection with a backlog. Its program may have exited, so all is written, however slow the broker is.
func TestBacklogOfAClientThatGivesUp(t *testing.T) {
	t.Parallel()
	for _, silence := range []time.Duration{10 * time.Millisecond, 3 * time.Second} {
		t.Run(silence.String(), func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				const words = "a b c d e f g h"
				r := b.NewRig(Patient)
				c, release := r.Dial(t), make(chan struct{})
				c.WarmUp()
				r.HoldProduce(release)
				for _, req := range Singles(-1, -1, words) {
					c.Send(req)
					synctest.Wait()
				}
				time.Sleep(silence)
				c.Conn.Close()
				synctest.Wait()
				close(release)
				r.AwaitSessions(t, 0)
				Expect(t, "log", r.Dial(t).Values(), "wabcdefgh")
			})
		})
	}
}

// A client gives up on a silent broker, which stores nothing. If it retries, its batches in doubt go first. Otherwise it has
// reported them as failed, and they must not be stored unasked.
func TestBatchesOfAClientThatGaveUpWaitForARetry(t *testing.T) {
	t.Parallel()
	for next, log := range map[string]string{"x": "wx", "b": "wab"} {
		t.Run(next, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				broker := b.NewBroker()
				var isSilent atomic.Bool
				addr := b.ListenBefore(broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
					if x.Key != kmsg.Produce || !isSilent.Load() {
						x.Pass()
					}
				}))
				r := b.NewRigBefore(broker, []string{addr}, Patient)
				r.BrokerAddr = r.Addr().String()
				c := r.Dial(t)
				c.WarmUp()
				isSilent.Store(true)
				c.SendAtOnce(Singles(-1, -1, "a b"))
				time.Sleep(3 * time.Second)
				c.Conn.Close()
				time.Sleep(time.Minute) // Oncegate gives up, too
				r.AwaitSessions(t, 0)
				isSilent.Store(false)
				c = r.Dial(t)
				Expect(t, "error", c.Produce(Singles(-1, -1, next)[0])[0].Code, 0)
				Expect(t, "log", c.Values(), log)
			})
		})
	}
}

// A leader stands still, and then lacks its replicas. If they are back in a moment, the backlog gets no error.
func TestBacklogWaitsBrieflyForReplicas(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		still, lacking time.Duration
		code           int16
		log            string
		hasRule        bool
	}{
		"a moment, under a rule":   {20 * time.Second, time.Second, 0, "wabcdefgh", true},
		"for longer, under a rule": {20 * time.Second, 3 * time.Second, wire.NotEnoughReplicas, "w", true},
		"a moment":                 {20 * time.Second, time.Second, 0, "wabcdefgh", false},
		"for longer":               {20 * time.Second, 3 * time.Second, wire.NotEnoughReplicas, "w", false},
		"no standstill":            {100 * time.Millisecond, time.Second, wire.NotEnoughReplicas, "w", false},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := b.NewRig(Patient, func(cfg *proxy.Config) {
					if c.hasRule {
						ByHeader(cfg)
					}
				})
				client := r.Dial(t)
				client.WarmUp()
				resumes := time.Now().Add(c.still)
				r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
					r.Broker.KeepControl()
					time.Sleep(time.Until(resumes))
					return Refusal(req, wire.NotEnoughReplicas), nil, time.Since(resumes) < c.lacking
				})
				for _, answers := range client.Burst(Singles(-1, -1, "a b c d e f g h")...) {
					Expect(t, "error", answers[0].Code, c.code)
				}
				Expect(t, "log", client.Values(), c.log)
			})
		})
	}
}

// No broker leads for longer than Oncegate tries for other clients. One with acks=0 can't send again.
func TestLongOutageWithoutAcks(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		const giveUp = 25 * time.Second
		r, until := b.NewRig(func(c *proxy.Config) { c.RaiseAcks0, c.GiveUp = true, giveUp }), time.Now().Add(3*giveUp)
		c := r.Dial(t)
		c.WarmUp()
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			return Refusal(req, wire.NotLeaderOrFollower), nil, time.Now().Before(until)
		})
		c.SendAtOnce(Singles(0, -1, "a b c"))
		c.Conn.Close()
		time.Sleep(4 * giveUp)
		Expect(t, "log", r.Dial(t).Values(), "wabc")
	})
}
