package proxy

import (
	"testing"

	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// A batch with two values of a key gets an error. The broker acknowledges its retry, but the client
// closes the connection before that success is written. The next retry must not be stored.
func TestSuccessForARetryIsMissed(t *testing.T) {
	t.Parallel()
	for name, values := range map[string]string{"two values": "12", "control: one value": "1"} {
		t.Run(name, func(t *testing.T) {
			r, req := errorRig(t, 7, true), produceValues(values)
			c := r.dial(t)
			expect(t, "answer", c.produce(req), []answerOf{{0, 7, -1}})
			release := make(chan struct{})
			held := r.holdProduce(release)
			c.send(req)
			<-held
			var s *session
			r.sum(func(one *session) int { s = one; return 0 })
			func() {
				s.OutboxMu.Lock() // no answer is written
				defer s.OutboxMu.Unlock()
				close(release)
				eventually(t, "the broker has answered", func() bool {
					conn := s.Client().Conn
					conn.Lock()
					defer conn.Unlock()
					return conn.Queued(0).Batches[0].Fate == step.Settled
				})
				c.conn.Close()
				eventually(t, "the end is noticed", s.Client().Gone.Load)
			}()
			c = r.dial(t)
			expect(t, "retry", c.produce(req), []answerOf{{0, 0, 0}})
			expect(t, "log", c.values(), values)
		})
	}
}
