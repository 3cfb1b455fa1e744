package ids_test

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// A broker refuses a message, and the application sends it again, to another partition. If no
// partition would take it, the client must learn that. Otherwise it would try for ever.
func TestRefusedIDInAnotherPartition(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	for code, want := range map[int16]int16{10: 10, 29: 29, 87: 87, 19: 19} {
		r := NewRig(t, Sharing(t, server))
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			return Refusal(req, code), nil, true
		})
		c := r.Dial(t)
		Expect(t, "first", c.Produce(ProduceRequest(9, 1, WithIDs(0, "1")))[0].Code, code)
		Expect(t, "again", c.Produce(ProduceRequest(9, 1, WithIDs(1, "1")))[0].Code, want)
	}
}

// A known message comes again after its topic was deleted. Only the broker's error makes a client
// ask for the topic, which may create it again.
func TestIDsOfADeletedTopic(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, NotFilling)
	c, req := r.Dial(t), ProduceRequest(9, 1, Plain(0, "a", Recent))
	Expect(t, "first", c.Produce(req)[0].Code, 0)
	r.Direct(t).Ask(&kmsg.DeleteTopicsRequest{Version: 4, TopicNames: []string{Topic}})
	Expect(t, "again", c.Produce(req)[0].Code, r.Direct(t).Produce(req)[0].Code)
}

// An id is pending in one partition, and its message comes again for another one. The retry has to
// wait until the first partition has a leader again, and is stored there.
func TestRetryWaitsForThePartitionOfItsFirstTry(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t)
	var code atomic.Int32
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		if req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Partition != 0 || int16(code.Load()) == wire.None {
			return nil, nil, false
		}
		return Refusal(req, int16(code.Load())), nil, true
	})
	c := r.Dial(t)
	code.Store(int32(InDoubt))
	Expect(t, "first", c.Produce(ProduceRequest(9, 1, Plain(0, "a", Recent)))[0].Code, InDoubt)
	code.Store(int32(wire.NotLeaderOrFollower))
	retry := ProduceRequest(9, 1, Plain(1, "a", Recent))
	id := c.Send(retry)
	Eventually(t, "the retry finds no leader", func() bool { return r.Stats().Resent.Load() > 0 })
	Expect(t, "another message", r.Insist(t, Plain(1, "b", Recent)), Answer{1, 0, 0})
	code.Store(int32(wire.None))
	Expect(t, "with a leader", AnswersOf(c.Receive(retry, id))[0], Answer{1, 0, -1})
	Expect(t, "log ends", r.Direct(t).Ends(2), []int64{1, 1})
}
