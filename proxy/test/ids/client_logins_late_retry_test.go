package ids_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// A slot can't be reached, so the next claim finds an id still pending there. Its record is stored again once, and
// counted once.
func TestAbandonedSlotIsCountedOnce(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t, Sharing(t, redis.Start(t)))
	r.loseAnswer("writer", Lettered(0, "ab"))
	r.move(0, 1)
	Expect(t, "the retry", r.write("both", Lettered(1, "b")).Code, 0)
	Expect(t, "a repeat", r.write("both", Lettered(1, "b")).Code, 0)
	r.holds("ab", "b", 1)
}

// The user may not read, and its retry reaches another Oncegate. Only a whole batch is recognised.
func TestRetryWithoutReadAtAnotherOncegate(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	for retry, want := range map[string]string{"ab": "ab", "abc": "abc", "bc": "abbc"} {
		t.Run(retry, func(t *testing.T) {
			r := newLoginsRig(t, Sharing(t, server))
			r.loseAnswer("writer", Lettered(0, "ab"))
			other := r.anew(Sharing(t, server))
			Expect(t, "the retry", other.write("writer", Lettered(0, retry)).Code, 0)
			Expect(t, "the log", r.valuesOf(0), want)
		})
	}
}

// The user may not read, and sends a part of a delayed batch again with acks=0, followed by a newer value. The delayed
// batch must not land after them.
func TestDelayedAttemptIsFencedWithoutAcks(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	r := newLoginsRig(t, Sharing(t, server))
	first, retry := Lettered(0, "abc"), Lettered(0, "bcd")
	first.Keyed, retry.Keyed = true, true
	c := r.login("writer")
	delayed := make(chan kmsg.Request, 1)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		delayed <- req
		return Refusal(req, wire.RequestTimedOut), nil, true
	})
	c.Produce(ProduceRequest(9, 1, first))

	c = r.anew(Sharing(t, server)).login("writer")
	c.Send(ProduceRequest(9, 0, retry))
	c.CaughtUp()
	r.DialAs(t, r.Broker.ListenAddrs()[0], "direct").As("root", "secret").Ask(<-delayed)
	Expect(t, "the log, which begins with the fence", r.valuesOf(0), "bbcd")
}
