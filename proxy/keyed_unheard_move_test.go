package proxy

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/fake"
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
