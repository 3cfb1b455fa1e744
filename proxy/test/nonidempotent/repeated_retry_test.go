package nonidempotent_test

import (
	"testing"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A batch with two values of a key gets an error. The broker acknowledges its retry, but the client
// closes the connection before that success is written. The next retry must not be stored.
func TestSuccessForARetryIsMissed(t *testing.T) {
	t.Parallel()
	for name, values := range map[string]string{"two values": "12", "control: one value": "1"} {
		t.Run(name, func(t *testing.T) {
			r, req := ErrorRig(t, InDoubt, true), produceValues(values)
			c := r.Dial(t)
			Expect(t, "answer", c.Produce(req), []Answer{{0, InDoubt, -1}})
			r.ForgetChains()
			release := make(chan struct{})
			held := r.HoldProduce(release)
			c.Send(req)
			<-held
			var s *Session
			r.Sum(func(one *Session) int { s = one; return 0 })
			func() {
				s.OutboxMu.Lock() // no answer is written
				defer s.OutboxMu.Unlock()
				close(release)
				Eventually(t, "the broker has answered", func() bool {
					s.Client().Conn.Lock()
					defer s.Client().Conn.Unlock()
					return s.Pipeline().Writers().IsIdle()
				})
				c.Conn.Close()
				Eventually(t, "the end is noticed", s.Client().Disconnected.Load)
			}()
			c = r.Dial(t)
			Expect(t, "retry", c.Produce(req), []Answer{{0, 0, 0}})
			Expect(t, "log", c.Values(), values)
		})
	}
}
