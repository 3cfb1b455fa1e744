package keys_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/internal/proxytest"
	"github.com/oncegate/oncegate/test/tap"
)

// A client with acks=0 sends and closes. Kafka alone would have its messages by now, but Oncegate writes
// one group of requests at a time. Then the broker's connection breaks.
func TestBacklogWithoutAcksOutlivesABreak(t *testing.T) {
	t.Parallel()
	for name, comesBack := range map[string]bool{"the broker is there": true, "it is gone": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker, release := NewBroker(t), make(chan struct{})
			var produces atomic.Int32
			addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
				if !comesBack && produces.Load() > 0 {
					x.Cut()
					return
				}
				answer := x.Forward()
				if x.Key == kmsg.Produce && produces.Add(1) == 1 {
					<-release
					x.Cut()
					return
				}
				x.Answer(answer)
			}))
			r := NewRigBefore(t, broker, []string{addr}, ByHeader, func(c *proxy.Config) {
				if !comesBack {
					c.GiveUp = 100 * time.Millisecond
				}
			})
			r.BrokerAddr = r.Addr().String()
			c := r.Dial(t)
			tell(c, "a", "b", "a", "c")
			Eventually(t, "the broker has the first one", func() bool { return produces.Load() == 1 })
			s := r.TheSession(t)
			c.Conn.Close()
			Eventually(t, "the end is noticed", s.Client().Disconnected.Load)
			close(release)
			r.AwaitSessions(t, 0)
			if comesBack {
				Expect(t, "log", readPartition(r, t), "abc")
			} else {
				r.Logged(t, "that were not written yet are lost")
			}
		})
	}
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
	Eventually(t, "the first one is stored", func() bool { return r.Stats().Stamped.Load() == 1 && r.Keys.Stats().Stored == 1 })
	s := r.TheSession(t)
	close(release)
	Eventually(t, "the break is handled", func() bool { return s.Client().Uplinks.Load() > 1 || s.Client().Ctx.Err() != nil })
	c.Conn.Write(frames[len(frames)-1:])
	c.CaughtUp()
	Expect(t, "log", readPartition(r, t), "ab")
}
