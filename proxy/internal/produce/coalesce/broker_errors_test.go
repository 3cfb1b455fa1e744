package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// With keys only in memory, a joined batch has its client's producer id. The broker doesn't recognise
// the retry of a part, and an Oncegate without a rule has to.
func TestPartsOfABorrowedBatchWithoutTheRule(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t, 1<<20)
	c := r.dial(t)
	pid := c.producerID()
	all := singles(-1, pid, "a bc d e")
	c.burst(all[:3]...)
	expect(t, "requests upstream", r.produces.Load(), 1)
	restarted := func() *testClient { return newRigBefore(t, r.broker, r.broker.ListenAddrs()).dial(t) }
	alone := func(req *kmsg.ProduceRequest) answerOf {
		c := restarted()
		got := c.produce(req)[0]
		if got.code == wire.RequestTimedOut { // it was held back once, since this broker doesn't name the producer
			got = c.produce(req)[0]
		}
		return got
	}

	expect(t, "other records under a part's sequences", alone(singles(-1, pid, "a bx")[1]).code, wire.OutOfOrderSequenceNumber)
	expect(t, "the last part alone", alone(all[2]), answerOf{0, 0, 3})
	expect(t, "all parts, and a new batch", restarted().burst(all...), [][]answerOf{{{0, 0, 0}}, {{0, 0, 1}}, {{0, 0, 3}}, {{0, 0, 4}}})
	expect(t, "log", r.values(t), "abcde")
}

// Another client has the keys of a later part. If only these filled the slot, the broker would take them
// for the first part once Oncegate has lost its memory.
func TestALaterPartDoesNotFillABorrowedSlot(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t, 1<<20)
	c := r.dial(t)
	all := singles(-1, c.producerID(), "a b")
	timeOutOnce(r)
	expect(t, "answer to the joined batch", c.burst(all...)[1][0].code, wire.RequestTimedOut)
	expect(t, "the other client's answer", r.dial(t).produce(singles(-1, -1, "b")[0])[0].code, wire.None)
	c = newRigBefore(t, r.broker, r.broker.ListenAddrs(), byHeader).dial(t)
	for _, req := range all {
		for attempt := 0; c.produce(req)[0].code != 0; attempt++ {
			expect(t, "attempts end", attempt < 5, true)
		}
	}
	expect(t, "log", r.values(t), "ab")
}

// The other client then writes the joined batch. If Kafka refuses that, it must not get the refusal. Nor
// may its own records fill the slot after all.
func TestARefusedJoinedBatchFailsNoOtherClient(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t, 1<<20)
	c := r.dial(t)
	all := singles(-1, c.producerID(), "a b")
	timeOutOnce(r)
	c.burst(all...)
	refuseOnce(r, wire.MessageTooLarge)
	expect(t, "the other client's answer", r.dial(t).produce(singles(-1, -1, "b")[0]), []answerOf{{0, 0, 0}})
	expect(t, "log", r.values(t), "b")
	c = newRigBefore(t, r.broker, r.broker.ListenAddrs(), byHeader).dial(t)
	for attempt := 0; c.produce(all[0])[0].code != 0; attempt++ {
		expect(t, "attempts end", attempt < 5, true)
	}
	expect(t, "log after the retry of the first part", r.values(t), "ba")
}

// A group with acks=0 is given up, and one of its records is known. The others are forwarded.
func TestAForwardedGroupCountsOnce(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t, 1<<20)
	c := r.dial(t)
	c.produce(singles(-1, -1, "a")[0])
	refuseOnce(r, wire.NotEnoughReplicas)
	c.burst(singles(0, -1, "a b c")...)
	c.caughtUp()
	expect(t, "log", r.values(t), "abc")
	expect(t, "stamped batches", r.Stats().Stamped.Load(), 1)
	expect(t, "unprotected batches", r.Stats().Unprotected.Load(), 3)
}

// timeOutOnce makes the outcome of the next Produce request unknown. It is not stored.
func timeOutOnce(r *strictRig) { refuseOnce(r, wire.RequestTimedOut) }

// refuseOnce answers the next Produce request with an error, and stores nothing of it.
func refuseOnce(r *strictRig, code int16) {
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		resp.Topics = []kmsg.ProduceResponseTopic{{Topic: testTopic, Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: code, BaseOffset: -1}}}}
		return resp, nil, true
	})
}
