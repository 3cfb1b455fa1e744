package proxy

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/redis"
	"github.com/oncegate/oncegate/test/tap"
)

// A leader moves while a client with acks=0 has a backlog. What the client then writes over another
// connection stays behind that. Its other partitions, and other clients, don't wait.
func TestBacklogWithoutAcksKeepsItsPlaceAtTheNewLeader(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t, 1<<20)
	var held atomic.Bool
	release := make(chan struct{})
	refuseOnce(r, wire.NotLeaderOrFollower)
	r.broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		if !held.Swap(true) {
			fake.Hold(r.broker, release)
		}
		return nil, nil, false
	})
	r.dial(t).burst(singles(0, -1, "a b")...)
	eventually(t, "the backlog is on its way to the new leader", held.Load)

	newer, beside, other := r.dial(t), r.dial(t), r.dial(t)
	newer.tell("c")
	beside.send(produceRequest(9, 0, lettered(1, "x")))
	beside.caughtUp()
	other.name = "another client"
	other.tell("z")
	other.caughtUp()
	close(release)
	newer.caughtUp()
	expect(t, "log", r.readPartition(t), "zabc")
}

// The former leader says that it is none, before or after it has stored a joined batch. One of its records has
// no id. Each is stored once, and none counts as a repeat.
func TestBatchWithoutAcksFollowsItsLeader(t *testing.T) {
	t.Parallel()
	for _, words := range []string{"a Xb c", "a b c"} {
		for _, appended := range []bool{false, true} {
			for _, keep := range []func(*Config){byHeader, sharing(t, redis.Start(t))} {
				broker := newBroker(t)
				var moved atomic.Bool
				addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
					var asked wire.Produce
					if x.Key != kmsg.Produce || asked.Peek(x.Request) != nil || moved.Swap(true) {
						x.Pass()
						return
					}
					if appended {
						x.Forward()
					}
					x.Answer(asked.AppendResponse(nil, func(int) wire.PartitionAnswer {
						return wire.PartitionAnswer{ErrorCode: wire.NotLeaderOrFollower, BaseOffset: -1}
					}))
				}))
				r := newRigThrough(t, broker, addr, keep, func(c *Config) { c.GiveUp = time.Minute })
				c := r.dial(t)
				c.burst(singles(0, -1, words)...)
				c.mustBeClosed()
				eventually(t, "the session is over", func() bool { return r.Stats().Connections.Load() == 0 })
				expect(t, "log", r.values(t), strings.ReplaceAll(words, " ", ""))
				expect(t, "records that count as left out", r.Stats().KeysLeftOut.Load(), 0)
			}
		}
	}
}
