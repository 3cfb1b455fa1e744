package nonidempotent_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// The brokers have no topic ids. A batch gets an error, and Oncegate is restarted in front of
// another cluster. That has given the same producer id to somebody else. The retry must be stored.
func TestAnotherClusterAfterARestart(t *testing.T) {
	t.Parallel()
	start := func(id string) *kfake.Cluster {
		broker := NewBroker(t, kfake.MaxVersions(kversion.V2_6_0()), kfake.ClusterID(id))
		return broker
	}
	blue, green := start("blue"), start("green")
	r, stamped := NewJournaled(t, blue, t.TempDir()), make(chan int64, 1)
	blue.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		h, _ := wire.PeekBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
		stamped <- h.ProducerID
		return Refusal(req, InDoubt), nil, true
	})
	req := ProduceRequest(8, 1, Plain(0, "a", 7))
	Expect(t, "answer", r.Dial(t).Produce(req), []Answer{{0, InDoubt, -1}})
	pid := <-stamped
	for _, c := range []struct {
		broker      *kfake.Cluster
		inSlot, log string
	}{
		{blue, "a", "a"}, // the control: in the same cluster, the slot holds the original
		{green, "x", "xa"},
	} {
		r.Broker = c.broker
		direct := r.Direct(t)
		Expect(t, "the slot", direct.Produce(ProduceRequest(8, -1, Batch{PID: pid, Values: c.inSlot})), []Answer{{0, 0, 0}})
		Expect(t, "retry", r.Kill(t).Dial(t).Produce(req)[0].Code, 0)
		Expect(t, "log", direct.Values(), c.log)
	}
}
