package proxy

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/test/tier"
)

// fill writes 70 MiB to partition 0, with timestamps within the last minute, and returns the
// log's end. That is more than Oncegate reads when it searches for a batch.
func fill(t *testing.T, r *rig) int64 {
	direct := r.direct(t)
	const batches, records = 70, 100_000 // of 10 bytes and more
	req := produceRequest(8, 1, testBatch{pid: -1, epoch: -1, first: -1, count: records, timestamp: time.Now().Add(-50 * time.Second).UnixMilli()})
	for range batches {
		expect(t, "filling", direct.produce(req)[0].code, 0)
	}
	return batches * records
}

// A part of a retry is stored once, and the client doesn't have to try several times.
func TestPartOfARetryInABusyLog(t *testing.T) {
	tier.WithoutRace(t)
	t.Parallel()
	r := errorRig(t, 7, true)
	end := fill(t, r)
	c, now := r.dial(t), time.Now().UnixMilli()
	expect(t, "answer", c.produce(produceRequest(9, 1, plain(0, "ab", now))), []answerOf{{0, 7, -1}})
	tries := 1
	for c.produce(produceRequest(9, 1, plain(0, "b", now)))[0].code != 0 && tries < 5 {
		tries++
	}
	expect(t, "tries", tries, 1)
	expect(t, "log end", c.end(0), end+2)
}

// The same with brokers that have no topic ids. Here Oncegate reads the log before it answers
// a retry. It must find the original's offset.
func TestRetryInABusyLogWithoutTopicIDs(t *testing.T) {
	tier.WithoutRace(t)
	t.Parallel()
	broker := newBroker(t, kfake.MaxVersions(kversion.V2_6_0()))
	r := newRigBefore(t, broker, broker.ListenAddrs())
	end := fill(t, r)
	release := make(chan struct{})
	r.holdProduce(release)
	c, now := r.dial(t), time.Now().UnixMilli()
	c.send(produceRequest(8, 1, plain(0, "ab", now)))
	eventually(t, "it is forwarded", func() bool { return r.Stats().Stamped.Load() == 1 })
	c.conn.Close()
	eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == 1 })
	close(release)
	direct := r.direct(t)
	eventually(t, "it is stored", func() bool { return direct.end(0) == end+2 })
	r.awaitSessions(t, 0) // and Oncegate has been told
	c = r.dial(t)
	expect(t, "retry", c.produce(produceRequest(8, 1, plain(0, "ab", now))), []answerOf{{0, 0, end}})
	expect(t, "log end", c.end(0), end+2)
}
