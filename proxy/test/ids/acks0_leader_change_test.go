package ids_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// A leader moves while a client with acks=0 has a backlog. It closes that connection. What it then writes over another
// connection stays behind that. Its other partitions, and other clients, don't wait.
func TestBacklogWithoutAcksKeepsItsPlaceAtTheNewLeader(t *testing.T) {
	t.Parallel()
	r := NewStrictRig(t, 1<<20)
	var held atomic.Bool
	release := make(chan struct{})
	RefuseOnce(r, wire.NotLeaderOrFollower)
	r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		if !held.Swap(true) {
			fake.Hold(r.Broker, release)
		}
		return nil, nil, false
	})
	older := r.Dial(t)
	older.Burst(Singles(0, -1, "a b")...)
	s := r.TheSession(t)
	older.Conn.Close()
	Eventually(t, "the end is noticed", s.Client().MissesRecorded.Load)
	Eventually(t, "the backlog is on its way to the new leader", held.Load)

	newer, beside, other := r.Dial(t), r.Dial(t), r.Dial(t)
	tell(newer, "c")
	beside.Send(ProduceRequest(9, 0, Lettered(1, "x")))
	beside.CaughtUp()
	other.Name = "another client"
	tell(other, "z")
	other.CaughtUp()
	close(release)
	// The batch may have moved to the older connection, so no response on the newer one shows that it is stored.
	Eventually(t, "all are stored", func() bool { return len(readPartition(r.Rig, t)) == 4 })
	Expect(t, "log", readPartition(r.Rig, t), "zabc")
}

// The former leader says that it is none, before or after it has stored a joined batch. One of its records has
// no id. Each is stored once, and none counts as a repeat.
func TestBatchWithoutAcksFollowsItsLeader(t *testing.T) {
	t.Parallel()
	for _, words := range []string{"a Xb c", "a b c"} {
		for _, appended := range []bool{false, true} {
			for _, keep := range []func(*proxy.Config){ByHeader, Sharing(t, redis.Start(t))} {
				broker := NewBroker(t)
				var moved atomic.Bool
				addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
					var asked wire.Produce
					if x.Key != kmsg.Produce || asked.Peek(x.Request) != nil || moved.Swap(true) {
						x.Pass()
						return
					}
					if appended {
						x.Forward()
					}
					x.Answer(asked.AppendResponse(nil, func(int) wire.PartitionResponse {
						return wire.PartitionResponse{ErrorCode: wire.NotLeaderOrFollower, BaseOffset: -1}
					}))
				}))
				r := NewRigThrough(t, broker, addr, keep, func(c *proxy.Config) { c.GiveUp = time.Minute })
				c := r.Dial(t)
				c.Burst(Singles(0, -1, words)...)
				c.CaughtUp()
				Expect(t, "log", r.Values(t), strings.ReplaceAll(words, " ", ""))
				Expect(t, "records that count as left out", r.Stats().IDsLeftOut.Load(), 0)
			}
		}
	}
}
