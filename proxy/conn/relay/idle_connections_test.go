package relay_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// An idle connection is closed. A connection without any request is closed earlier. A
// connection that waits for an answer is not idle.
func TestIdleConnectionsAreClosed(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(func(c *proxy.Config) {
			c.MaxIdle, c.FrameTimeout, c.GiveUp = 3*time.Second, 200*time.Millisecond, time.Minute
		})
		started := time.Now()
		silent, idle, busy, waiting := r.Dial(t), r.Dial(t), r.Dial(t), r.Dial(t)
		versions := kmsg.NewPtrApiVersionsRequest()
		idle.Ask(versions)
		busy.Ask(versions)
		release := make(chan struct{})
		held := r.HoldProduce(release)
		req := ProduceRequest(9, -1, Batch{PID: waiting.ProducerID(), Count: 1})
		id := waiting.Send(req)
		<-held

		silent.MustBeClosed()
		if took := time.Since(started); took > r.Config.MaxIdle {
			t.Errorf("the connection without a request was closed only after %v", took)
		}
		for time.Since(started) < r.Config.MaxIdle*3/2 {
			// The request has acks=0. So only reading it tells that the client is active.
			busy.Send(ProduceRequest(9, 0, Plain(1, "a", 1)))
			time.Sleep(100 * time.Millisecond)
		}
		idle.MustBeClosed()
		if took := time.Since(started); took < r.Config.MaxIdle {
			t.Errorf("the idle connection was closed after only %v", took)
		}
		close(release)
		Expect(t, "answer", AnswersOf(waiting.Receive(req, id)), []Answer{{0, 0, 0}})
		busy.Ask(versions)
	})
}

// A client may connect long before its first request, as with a broker. In a flood, such connections end early.
func TestSilentConnectionWaitsUnlessManyAreOpen(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(func(c *proxy.Config) {
			c.AwaitFirstRequest, c.MaxConnections, c.MaxIdle, c.FrameTimeout = true, 9, time.Minute, 2*time.Second
		})
		closedAfter := func(c *Client) time.Duration {
			started := time.Now()
			c.Conn.SetDeadline(time.Time{})
			c.Conn.Read(make([]byte, 1))
			return time.Since(started)
		}
		late, halfSent := r.Dial(t), r.Dial(t)
		r.Dial(t)
		r.Dial(t)
		halfSent.Conn.Write([]byte{0, 0})
		Expect(t, "a half-sent frame", closedAfter(halfSent), r.Config.FrameTimeout)
		time.Sleep(50 * time.Second)
		late.Conn.SetDeadline(time.Time{})
		late.Ask(kmsg.NewPtrApiVersionsRequest())
		r.AwaitSessions(t, 1) // the other two are idle

		flood := r.Dial(t)
		for range 3 {
			r.Dial(t)
		}
		if took := closedAfter(flood); took > 3*r.Config.FrameTimeout {
			t.Errorf("with 5 of 9 connections open, a silent one is closed only after %v", took)
		}
		late.Ask(kmsg.NewPtrApiVersionsRequest())
	})
}

// kafka-go's Conn never connects again, and its broker may allow a long pause.
func TestIdleConnectionOnLoopbackStaysUnlessManyAreOpen(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(func(c *proxy.Config) {
			c.AwaitFirstRequest, c.KeepIdleLoopback = true, true
			c.MaxConnections, c.MaxIdle = 9, time.Minute
		})
		versions := kmsg.NewPtrApiVersionsRequest()
		paused, silent, idle := r.Dial(t), r.Dial(t), r.Dial(t)
		paused.Ask(versions)
		idle.Ask(versions)
		time.Sleep(3 * r.Config.MaxIdle)
		for _, c := range []*Client{paused, silent, idle} {
			c.Conn.SetDeadline(time.Time{})
		}
		paused.Ask(versions)
		silent.Ask(versions)

		r.Dial(t).Ask(versions)
		r.Dial(t).Ask(versions)
		idle.MustBeClosed()
		paused.Ask(versions)
	})
}
