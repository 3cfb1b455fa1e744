package nonidempotent_test

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// longAgo is the timestamp of a message whose client has timed out since.
var longAgo = Recent - 2000

// A newer connection has written some values, and then "c". Then an older one brings "a" and "b", and ends.
func TestRequestsThatATunnelHasHeldBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first string // of the newer connection
		time  int64
		log   string
	}{
		"a retry":                            {"ab", longAgo, "abc"},
		"a retry behind earlier ones":        {"xab", longAgo, "xabc"},
		"the first value has expired":        {"b", longAgo, "bcab"},
		"another program":                    {"x", longAgo, "xcab"},
		"its equal messages":                 {"ab", Recent, "abcab"},
		"an equal timestamp drops no others": {"a", longAgo, "acb"},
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

			time.Sleep(stamp.ShortestTimeout)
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
	time.Sleep(stamp.ShortestTimeout)
	Expect(t, "the older one", older.Produce(replay), []Answer{{0, 0, 1}})
}
