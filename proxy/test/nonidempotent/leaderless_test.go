package nonidempotent_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/upstream"
)

// A partition has no leader, and its batches with acks=0 wait in Oncegate. The connection's other partition goes on, for more
// requests and bytes than a connection usually holds.
func TestLeaderlessPartitionWithoutAcksHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(Patient, func(c *proxy.Config) { c.RaiseAcks0, c.MemoryBudget = true, 64<<20 })
		c, reader := r.Dial(t), r.Dial(t)
		c.WarmUp()
		about := upstream.AboutTopics(10, []string{Topic})
		known := r.Direct(t).Ask(about).(*kmsg.MetadataResponse)
		for i := range known.Topics[0].Partitions {
			if p := &known.Topics[0].Partitions[i]; p.Partition == 0 {
				p.Leader = -1
			}
		}
		var isBack atomic.Bool
		r.Broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			resp := *known
			resp.Version = req.GetVersion()
			return &resp, nil, !isBack.Load()
		})
		r.FailNext(nil, wire.NotLeaderOrFollower, false)
		c.Send(ProduceRequest(9, 0, Plain(0, "a", Recent)))
		time.Sleep(time.Second)

		const rounds, waiting, flowing = 90, 600, 100 // records in each round
		for range rounds {
			all := []*kmsg.ProduceRequest{ProduceRequest(9, 0, Plain(0, strings.Repeat("a", waiting), Recent))}
			for range flowing {
				all = append(all, ProduceRequest(9, 0, Plain(1, "b", Recent)))
			}
			c.SendAtOnce(all)
			time.Sleep(100 * time.Millisecond)
		}
		Expect(t, "records in the other partition", reader.End(1), rounds*flowing)
		Expect(t, "records that have not waited", reader.End(0), 1)
		isBack.Store(true)
		c.CaughtUp()
		Expect(t, "records in the end", reader.End(0), 2+rounds*waiting)
	})
}
