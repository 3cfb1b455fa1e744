package nonidempotent_test

import (
	"sync/atomic"
	"testing"
	"time"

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

// A follower hangs. Only one batch waits for it, for two seconds. Half a minute later, the acks are raised again.
func TestABatchWaitsBrieflyForASlowFollower(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(Patient, raiseAuto)
		var isSlow atomic.Bool
		var lastAcks atomic.Int32
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			produce := req.(*kmsg.ProduceRequest)
			lastAcks.Store(int32(produce.Acks))
			if produce.Acks == 1 || !isSlow.Load() {
				return nil, nil, false
			}
			time.Sleep(time.Duration(produce.TimeoutMillis) * time.Millisecond)
			return Refusal(req, wire.RequestTimedOut), nil, true
		})
		c := r.Dial(t)
		write := func(value string) (acks int32) {
			Expect(t, "error", c.Produce(ProduceRequest(9, 1, Plain(0, value, Recent)))[0].Code, 0)
			return lastAcks.Load()
		}
		Expect(t, "with healthy followers", write("a"), -1)
		isSlow.Store(true)
		began := time.Now()
		Expect(t, "meanwhile", []int32{write("b"), write("c")}, []int32{1, 1})
		Expect(t, "the wait", time.Since(began).Truncate(time.Second), 2*time.Second)
		isSlow.Store(false)
		time.Sleep(30 * time.Second)
		c.Conn.SetDeadline(time.Time{})
		Expect(t, "afterwards", write("d"), -1)
		Expect(t, "log", c.Values(), "abcd")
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

// A client has its success for such a batch. After a kill, an equal message is new.
func TestLoweredSuccessLeavesNoReceipt(t *testing.T) {
	t.Parallel()
	r := NewJournaled(t, NewBroker(t), t.TempDir(), raiseAuto)
	broker, batch := withoutReplicas(r.Rig), ProduceRequest(9, 1, Plain(0, "a", Recent))
	Expect(t, "the first", r.Dial(t).Produce(batch), []Answer{{0, 0, 0}})
	broker.restore()
	Expect(t, "the second", r.Kill(t).Dial(t).Produce(batch), []Answer{{0, 0, 1}})
}
