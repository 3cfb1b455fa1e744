package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/wire"
)

// The brokers have no topic ids. A batch gets an error, and Oncegate is restarted in front of
// another cluster. That has given the same producer id to somebody else. The retry must be stored.
func TestAnotherClusterAfterARestart(t *testing.T) {
	t.Parallel()
	start := func(id string) *kfake.Cluster {
		broker := newBroker(t, kfake.MaxVersions(kversion.V2_6_0()), kfake.ClusterID(id))
		return broker
	}
	blue, green := start("blue"), start("green")
	r, stamped := newJournaled(t, blue, t.TempDir()), make(chan int64, 1)
	blue.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		h, _ := wire.PeekBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
		stamped <- h.ProducerID
		return refusal(req, 7), nil, true
	})
	req := produceRequest(8, 1, plain(0, "a", 7))
	expect(t, "answer", r.dial(t).produce(req), []answerOf{{0, 7, -1}})
	pid := <-stamped
	for _, c := range []struct {
		broker      *kfake.Cluster
		inSlot, log string
	}{
		{blue, "a", "a"}, // the control: in the same cluster, the slot holds the original
		{green, "x", "xa"},
	} {
		r.broker = c.broker
		direct := r.direct(t)
		expect(t, "the slot", direct.produce(produceRequest(8, -1, testBatch{pid: pid, values: c.inSlot})), []answerOf{{0, 0, 0}})
		expect(t, "retry", r.kill(t).dial(t).produce(req)[0].code, 0)
		expect(t, "log", direct.values(), c.log)
	}
}
