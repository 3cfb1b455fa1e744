package ids_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// A client with acks=0 sends and closes. Kafka alone would have its messages by now, but Oncegate writes
// one batch at a time. Then the broker's connection breaks.
func TestBacklogWithoutAcksOutlivesABreak(t *testing.T) {
	t.Parallel()
	broker, release := NewBroker(t), make(chan struct{})
	var produces atomic.Int32
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		answer := x.Forward()
		if x.Key == kmsg.Produce && produces.Add(1) == 1 {
			<-release
			x.Cut()
			return
		}
		x.Answer(answer)
	}))
	r := NewRigBefore(t, broker, []string{addr}, ByHeader)
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t)
	tell(c, "a", "b", "a", "c")
	Eventually(t, "the broker has the first one", func() bool { return produces.Load() == 1 })
	s := r.TheSession(t)
	c.Conn.Close()
	Eventually(t, "the end is noticed", s.Client().Disconnected.Load)
	close(release)
	r.AwaitSessions(t, 0)
	Expect(t, "log", readPartition(r, t), "abc")
}

// No broker can be reached for minutes. The backlog of a client with acks=0 is lost then, and Oncegate says so.
func TestLostBacklogWithoutAcksIsNamed(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(ByHeader)
		c := r.Dial(t)
		tell(c, "a")
		c.CaughtUp()
		time.Sleep(time.Second)
		r.Broker.Close()
		tell(c, "b")
		time.Sleep(6 * time.Minute)
		r.SaidOnce(t, "messages with acks=0 were not stored", "acks=all")
	})
}

// The connection breaks between two requests, while the second is on its way.
func TestBreakBetweenRequestsWithoutAcks(t *testing.T) {
	t.Parallel()
	broker, release := NewBroker(t), make(chan struct{})
	var produces atomic.Int32
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Pass(); x.Key == kmsg.Produce && produces.Add(1) == 1 {
			<-release
			x.Cut()
		}
	}))
	r := NewRigBefore(t, broker, []string{addr}, ByHeader)
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t)
	var frames []byte
	for _, req := range Singles(0, -1, "a b") {
		frames = append(frames, tap.Prefixed(wire.AppendRequest(nil, 1, c.Name, req))...)
	}
	c.Conn.Write(frames[:len(frames)-1])
	Eventually(t, "the first one is stored", func() bool { return r.Stats().Stamped.Load() == 1 && r.IDs.Stats().Stored == 1 })
	s := r.TheSession(t)
	close(release)
	Eventually(t, "the break is handled", func() bool { return s.Upstream() == nil || s.Client().Ctx.Err() != nil })
	c.Conn.Write(frames[len(frames)-1:])
	c.CaughtUp()
	Expect(t, "log", readPartition(r, t), "ab")
}
