package nonidempotent_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A connection's first request waits for a producer id, and has no writer yet.

// The broker's connection breaks meanwhile. A client with acks=0 would never send these messages again.
func TestConnectionBreaksBeforeTheFirstBatch(t *testing.T) {
	t.Parallel()
	for name, setting := range map[string]func(*proxy.Config){"raised acks": raiseAlways, "a rule": ByContent} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := NewRig(t, Patient, setting)
			held, release := r.HoldOne(kmsg.InitProducerID)
			c := r.Dial(t)
			for _, value := range "abcde" {
				c.Send(ProduceRequest(9, 0, Plain(0, string(value), Recent)))
			}
			<-held
			session := r.TheSession(t)
			r.BreakUpstreams(0)
			Eventually(t, "the break is noticed", func() bool { return session.Upstream() == nil || session.Client().Ctx.Err() != nil })
			release()
			Expect(t, "log", c.Values(), "abcde")
		})
	}
}

// The client gives up meanwhile, and retries over an idle connection of its pool that is older.
func TestRetryOfAFirstBatchOverAnOlderConnection(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Patient)
	older := r.Dial(t)
	older.WarmUp()
	held, release := r.HoldOne(kmsg.InitProducerID)
	newer, req := r.Dial(t), ProduceRequest(9, 1, Plain(0, "a", Recent))
	newer.Send(req)
	<-held
	session := r.SessionOf(t, newer)
	newer.Conn.Close()
	Eventually(t, "the end is noticed", session.Client().Disconnected.Load)
	id := older.Send(req)
	Eventually(t, "the retry has come", func() bool { return r.Stats().Stamped.Load() > 1 || isAwaited(session) })
	release()
	Expect(t, "the retry", AnswersOf(older.Receive(req, id)), []Answer{{0, 0, 1}})
	r.AwaitSessions(t, 1)
	Expect(t, "log", older.Values(), "wa")
}

// isAwaited reports whether another connection waits for the session's current request.
func isAwaited(s *Session) bool {
	s.Client().Conn.Lock()
	defer s.Client().Conn.Unlock()
	return s.Pipeline().Writers().IsAwaited()
}
