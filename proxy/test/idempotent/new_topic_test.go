package idempotent_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A topic is so new that its broker doesn't know it yet when the first batch comes. The
// batches behind it must not be stored before it. Otherwise the first one could never be
// stored.
func TestFirstBatchForANewTopic(t *testing.T) {
	t.Parallel()
	forOldAndNewBrokers(t, func(t *testing.T, r *Rig) {
		c := r.Dial(t)
		pid := c.ProducerID()
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 3), nil, true })
		send := func() (got []int16) {
			var ids []int32
			for i := range int32(5) {
				ids = append(ids, c.Send(ProduceRequest(9, -1, Batch{PID: pid, First: i, Count: 1})))
			}
			for _, id := range ids {
				got = append(got, AnswersOf(c.Receive(ProduceRequest(9, -1), id))[0].Code)
			}
			return got
		}
		Expect(t, "answers", send(), []int16{3, 3, 3, 3, 3})
		Expect(t, "answers to the retries", send(), []int16{0, 0, 0, 0, 0})
		Expect(t, "log end", c.End(0), 5)
	})
}
