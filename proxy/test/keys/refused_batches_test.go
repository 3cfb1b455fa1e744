package proxy

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/redis"
)

// A broker refuses a message, and the application sends it again, to another partition. If no
// partition would take it, the client must learn that. Otherwise it would try for ever.
func TestRefusedKeyInAnotherPartition(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	for code, want := range map[int16]int16{10: 10, 29: 29, 87: 87, 6: 7, 19: 19} {
		r := newRig(t, sharing(t, server))
		r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			return refusal(req, code), nil, true
		})
		c := r.dial(t)
		expect(t, "first", c.produce(produceRequest(9, 1, withIDs(0, "1")))[0].code, code)
		expect(t, "again", c.produce(produceRequest(9, 1, withIDs(1, "1")))[0].code, want)
	}
}

// A known message comes again after its topic was deleted. Only the broker's error makes a client
// ask for the topic, which may create it again.
func TestKeysOfADeletedTopic(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	c, req := r.dial(t), produceRequest(9, 1, plain(0, "a", recent))
	expect(t, "first", c.produce(req)[0].code, 0)
	r.direct(t).ask(&kmsg.DeleteTopicsRequest{Version: 4, TopicNames: []string{testTopic}})
	expect(t, "again", c.produce(req)[0].code, r.direct(t).produce(req)[0].code)
}

// A key is pending in one partition, and its message comes again for another one. The retry has to
// wait until the first partition has a leader again, and is stored there.
func TestRetryWaitsForThePartitionOfItsFirstTry(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	var code atomic.Int32
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		if req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Partition != 0 || int16(code.Load()) == wire.None {
			return nil, nil, false
		}
		return refusal(req, int16(code.Load())), nil, true
	})
	c := r.dial(t)
	code.Store(int32(wire.RequestTimedOut))
	expect(t, "first", c.produce(produceRequest(9, 1, plain(0, "a", recent)))[0].code, wire.RequestTimedOut)
	code.Store(int32(wire.NotLeaderOrFollower))
	expect(t, "without a leader", c.produce(produceRequest(9, 1, plain(1, "a", recent)))[0].code, wire.RequestTimedOut)
	expect(t, "another message", r.insist(t, plain(1, "b", recent)), answerOf{1, 0, 0})
	code.Store(int32(wire.None))
	expect(t, "with a leader", r.insist(t, plain(1, "a", recent)), answerOf{1, 0, -1})
	expect(t, "log ends", r.direct(t).ends(2), []int64{1, 1})
}
