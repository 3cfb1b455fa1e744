package proxy

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy/outcome"
)

// lagsWhile hides the records of partition 0 from consumers, as if a follower did not have them.
func (r *rig) lagsWhile(lags *atomic.Bool) {
	r.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: testTopic, Partitions: []kmsg.FetchResponseTopicPartition{{}}}}
		return resp, nil, lags.Load()
	})
	r.broker.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: testTopic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{}}}}
		return resp, nil, lags.Load() && req.(*kmsg.ListOffsetsRequest).ReplicaID < 0
	})
}

// The leader has a batch, but a follower hangs. Meanwhile its records come again in other batches,
// many times. No search finds them. They must not be stored again for that.
func TestKeysWhileAFollowerLags(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t, func(c *Config) { c.GiveUp = time.Minute })
	sent := make(chan *kmsg.ProduceRequest, 1)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		sent <- req.(*kmsg.ProduceRequest)
		return refusal(req, 7), nil, true
	})
	expect(t, "first", r.dial(t).produce(produceRequest(9, 1, plain(0, "ab", recent)))[0].code, 7)
	expect(t, "the leader has it", r.direct(t).produce(<-sent)[0].code, 0)
	var lags atomic.Bool
	lags.Store(true)
	r.lagsWhile(&lags)
	r.claimOf(t).Searches = outcome.MostSearches - 1
	expect(t, "while it lags", r.dial(t).produce(produceRequest(9, 1, plain(0, "b", recent)))[0].code, 7)
	lags.Store(false)
	expect(t, "after that", r.insist(t, plain(0, "ab", recent)).code, 0)
	expect(t, "log end", r.direct(t).end(0), 2)
}
