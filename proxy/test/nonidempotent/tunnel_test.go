package nonidempotent_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// longAgo is the timestamp of a message whose client has timed out since.
var longAgo = Recent - 2000

// A newer connection has written "a", and then "c". Then an older one brings "a" and "b", and ends.
func TestRequestsThatATunnelHasHeldBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first string // of the newer connection
		time  int64
		log   string
	}{
		"a retry":                      {"a", longAgo, "ac"},
		"a retry with a new timestamp": {"a", Recent, "ac"},
		"another program":              {"x", longAgo, "xcab"},
		"its equal message":            {"a", longAgo + 2, "acab"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := NewRig(t)
			older := r.Dial(t)
			older.Produce(ProduceRequest(9, -1, Plain(1, "z", longAgo)))
			newer := r.Dial(t)
			newer.Produce(ProduceRequest(9, -1, Plain(0, c.first, c.time)))
			newer.Produce(ProduceRequest(9, -1, Plain(0, "c", Recent)))
			newer.Conn.Close()
			r.AwaitSessions(t, 1)

			older.Send(ProduceRequest(9, -1, Plain(0, "a", longAgo)))
			older.Send(ProduceRequest(9, -1, Plain(0, "b", longAgo)))
			older.Conn.Close()
			r.AwaitSessions(t, 0)
			Expect(t, "log", r.Direct(t).Values(), c.log)
		})
	}
}

// Two programs replay the same message. The one with the older connection waits for its answer.
func TestAnEqualOldMessageOfAProgramThatWaits(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	older := r.Dial(t)
	older.Produce(ProduceRequest(9, -1, Plain(1, "z", longAgo)))
	replay := ProduceRequest(9, -1, Plain(0, "a", longAgo))
	Expect(t, "the newer one", r.Dial(t).Produce(replay), []Answer{{0, 0, 0}})
	Expect(t, "the older one", older.Produce(replay), []Answer{{0, 0, 1}})
}

// A script's requests have arrived, and wait behind a slow broker. Another program's equal message is no retry of them.
func TestAnEqualMessageDropsNoRequestThatHasArrived(t *testing.T) {
	t.Parallel()
	r := newStallingRig(t, kmsg.Metadata, Patient)
	first := r.Dial(t)
	for _, value := range []string{"a", "a", "b"} {
		first.Send(ProduceRequest(9, -1, Plain(0, value, longAgo)))
	}
	Eventually(t, "the broker is stalled", r.isStalled.Load)
	second := r.Dial(t)
	second.Produce(ProduceRequest(9, -1, Plain(0, "a", time.Now().UnixMilli())))
	exit(t, first, r.SessionOf(t, first))
	r.resume()
	r.AwaitSessions(t, 1)
	Expect(t, "log", second.Values(), "aaab")
}
