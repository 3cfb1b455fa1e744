package proxy

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/tap"
)

// A client with acks=0 sends and closes. Kafka alone would have its messages by now, but Oncegate writes
// one group of requests at a time. Then the broker's connection breaks.
func TestBacklogWithoutAcksOutlivesABreak(t *testing.T) {
	t.Parallel()
	for name, comesBack := range map[string]bool{"the broker is there": true, "it is gone": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker, release := newBroker(t), make(chan struct{})
			var produces atomic.Int32
			addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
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
			r := newRigBefore(t, broker, []string{addr}, byHeader, func(c *Config) {
				if !comesBack {
					c.GiveUp = 100 * time.Millisecond
				}
			})
			r.addr = r.Addr().String()
			c := r.dial(t)
			c.tell("a", "b", "a", "c")
			eventually(t, "the broker has the first one", func() bool { return produces.Load() == 1 })
			s := r.theSession(t)
			c.conn.Close()
			eventually(t, "the end is noticed", s.Client().Gone.Load)
			close(release)
			r.awaitSessions(t, 0)
			if comesBack {
				expect(t, "log", r.readPartition(t), "abc")
			} else {
				r.logged(t, "that were not written yet are lost")
			}
		})
	}
}

// The connection breaks between two requests, while the second is on its way.
func TestBreakBetweenRequestsWithoutAcks(t *testing.T) {
	t.Parallel()
	broker, release := newBroker(t), make(chan struct{})
	var produces atomic.Int32
	addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Pass(); x.Key == kmsg.Produce && produces.Add(1) == 1 {
			<-release
			x.Cut()
		}
	}))
	r := newRigBefore(t, broker, []string{addr}, byHeader)
	r.addr = r.Addr().String()
	c := r.dial(t)
	var frames []byte
	for _, req := range singles(0, -1, "a b") {
		frames = append(frames, tap.Prefixed(wire.AppendRequest(nil, 1, c.name, req))...)
	}
	c.conn.Write(frames[:len(frames)-1])
	eventually(t, "the first one is stored", func() bool { return r.Stats().Stamped.Load() == 1 && r.keys.Stats().Stored == 1 })
	s := r.theSession(t)
	close(release)
	eventually(t, "the break is handled", func() bool { return s.Client().Uplinks.Load() > 1 || s.Client().Ctx.Err() != nil })
	c.conn.Write(frames[len(frames)-1:])
	c.caughtUp()
	expect(t, "log", r.readPartition(t), "ab")
}
