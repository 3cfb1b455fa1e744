package nonidempotent_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// fill writes 70 MiB to partition 0, with timestamps within the last minute, and returns the
// log's end. That is more than Oncegate reads when it searches for a batch.
func fill(t *testing.T, r *Rig) int64 {
	direct := r.Direct(t)
	const batches, records = 70, 100_000 // of 10 bytes and more
	req := ProduceRequest(8, 1, Batch{PID: -1, Epoch: -1, First: -1, Count: records, Timestamp: time.Now().Add(-50 * time.Second).UnixMilli()})
	for range batches {
		Expect(t, "filling", direct.Produce(req)[0].Code, 0)
	}
	return batches * records
}

// A part of a retry is stored once, and the client doesn't have to try several times.
func TestPartOfARetryInABusyLog_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	r := ErrorRig(t, InDoubt, true)
	end := fill(t, r)
	c, now := r.Dial(t), time.Now().UnixMilli()
	Expect(t, "answer", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", now))), []Answer{{0, InDoubt, -1}})
	r.ForgetChains()
	tries := 1
	for c.Produce(ProduceRequest(9, 1, Plain(0, "b", now)))[0].Code != 0 && tries < 5 {
		tries++
	}
	Expect(t, "tries", tries, 1)
	Expect(t, "log end", c.End(0), end+2)
}

// The same with brokers that have no topic ids. Here Oncegate reads the log before it answers
// a retry. It must find the original's offset.
func TestRetryInABusyLogWithoutTopicIDs_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	broker := NewBroker(t, kfake.MaxVersions(kversion.V2_6_0()))
	r := NewRigBefore(t, broker, broker.ListenAddrs())
	end := fill(t, r)
	release := make(chan struct{})
	r.HoldProduce(release)
	c, now := r.Dial(t), time.Now().UnixMilli()
	c.Send(ProduceRequest(8, 1, Plain(0, "ab", now)))
	Eventually(t, "it is forwarded", func() bool { return r.Stats().Stamped.Load() == 1 })
	c.Conn.Close()
	Eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == 1 })
	close(release)
	direct := r.Direct(t)
	Eventually(t, "it is stored", func() bool { return direct.End(0) == end+2 })
	r.AwaitSessions(t, 0) // and Oncegate has been told
	c = r.Dial(t)
	Expect(t, "retry", c.Produce(ProduceRequest(8, 1, Plain(0, "ab", now))), []Answer{{0, 0, end}})
	Expect(t, "log end", c.End(0), end+2)
}
