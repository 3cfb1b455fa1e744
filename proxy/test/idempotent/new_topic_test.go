package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A topic is so new that its broker doesn't know it yet when the first batch comes. The
// batches behind it must not be stored before it. Otherwise the first one could never be
// stored.
func TestFirstBatchForANewTopic(t *testing.T) {
	t.Parallel()
	forOldAndNewBrokers(t, func(t *testing.T, r *rig) {
		c := r.dial(t)
		pid := c.producerID()
		r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 3), nil, true })
		send := func() (got []int16) {
			var ids []int32
			for i := range int32(5) {
				ids = append(ids, c.send(produceRequest(9, -1, testBatch{pid: pid, first: i, count: 1})))
			}
			for _, id := range ids {
				got = append(got, answersOf(c.receive(produceRequest(9, -1), id))[0].code)
			}
			return got
		}
		expect(t, "answers", send(), []int16{3, 3, 3, 3, 3})
		expect(t, "answers to the retries", send(), []int16{0, 0, 0, 0, 0})
		expect(t, "log end", c.end(0), 5)
	})
}
