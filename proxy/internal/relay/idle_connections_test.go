package proxy

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An idle connection is closed. A connection without any request is closed earlier. A
// connection that waits for an answer is not idle.
func TestIdleConnectionsAreClosed(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig(func(c *Config) {
			c.MaxIdle, c.FrameTimeout, c.GiveUp = 3*time.Second, 200*time.Millisecond, time.Minute
		})
		started := time.Now()
		silent, idle, busy, waiting := r.dial(t), r.dial(t), r.dial(t), r.dial(t)
		versions := kmsg.NewPtrApiVersionsRequest()
		idle.ask(versions)
		busy.ask(versions)
		release := make(chan struct{})
		held := r.holdProduce(release)
		req := produceRequest(9, -1, testBatch{pid: waiting.producerID(), count: 1})
		id := waiting.send(req)
		<-held

		silent.mustBeClosed()
		if took := time.Since(started); took > r.cfg.MaxIdle {
			t.Errorf("the connection without a request was closed only after %v", took)
		}
		for time.Since(started) < r.cfg.MaxIdle*3/2 {
			// The request has acks=0. So only reading it tells that the client is active.
			busy.send(produceRequest(9, 0, plain(1, "a", 1)))
			time.Sleep(100 * time.Millisecond)
		}
		idle.mustBeClosed()
		if took := time.Since(started); took < r.cfg.MaxIdle {
			t.Errorf("the idle connection was closed after only %v", took)
		}
		close(release)
		expect(t, "answer", answersOf(waiting.receive(req, id)), []answerOf{{0, 0, 0}})
		busy.ask(versions)
	})
}
