package relay_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// newMovingRig has a bootstrap address that leads to one cluster, and to another one after
// move. Existing connections stay where they are.
func newMovingRig(t *testing.T) (r *Rig, move func(), there *Client) {
	t.Helper()
	ours, other := ClusterAt(t, FreePort(t), "ours"), ClusterAt(t, FreePort(t), "other")
	target := new(atomic.Pointer[kfake.Cluster])
	target.Store(ours)
	addr := tap.Listen(t, "127.0.0.1:0", func() string { return target.Load().ListenAddrs()[0] }, tap.Join)
	// The second cluster gives out only a producer id that another producer has in the first
	// one.
	other.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		other.KeepControl()
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ProducerID = 7
		return resp, nil, true
	})
	r = NewRigBefore(t, ours, []string{addr})
	r.BrokerAddr = r.Addr().String()
	there = (&Rig{Broker: other}).Direct(t)
	return r, func() { target.Store(other) }, there
}

// A broker's name leads to another cluster by the time that a connection is renewed. The
// session must stay in its old cluster, which its producer ids come from. In the other cluster
// the same ids belong to other producers, and its batches would be taken for theirs.
func TestRenewalStaysInItsCluster(t *testing.T) {
	t.Parallel()
	r, move, there := newMovingRig(t)
	c := r.Dial(t)
	Expect(t, "before", c.Produce(ProduceRequest(9, 1, Plain(0, "a", 1))), []Answer{{0, 0, 0}})
	s := r.TheSession(t)
	for first := range int32(2) {
		Expect(t, "another producer", there.Produce(ProduceRequest(9, -1, Batch{PID: r.ReadLog(t, 1)[0].ProducerID, First: first, Count: 1}))[0].Code, 0)
	}
	move()
	s.EndsIn(time.Millisecond)
	s.AwaitRenewal()
	Expect(t, "after", c.Produce(ProduceRequest(9, 1, Plain(0, "b", 2))), []Answer{{0, 0, 1}})
	Expect(t, "log ends", []int64{r.Direct(t).End(0), there.End(0)}, []int64{2, 2})
}

// A session that is still connected to the previous cluster must not use producer ids of the
// next one.
func TestProducerIDsAreOfTheSessionsCluster(t *testing.T) {
	t.Parallel()
	r, move, there := newMovingRig(t)
	direct := r.Direct(t)
	Expect(t, "another producer", direct.Produce(ProduceRequest(9, -1, Batch{PID: 7, Count: 1})), []Answer{{0, 0, 0}})
	c := r.Dial(t)
	c.ProducerID() // so that it is connected
	move()
	r.Dial(t).ProducerID()
	req := ProduceRequest(9, 1, Plain(0, "a", 1))
	if err := c.SendQuietly(req); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadFrame(c.Conn); err == nil && direct.End(0)+there.End(0) == 1 {
		t.Error("the batch was answered, but is not stored")
	}
	Expect(t, "when it comes again", r.Dial(t).Produce(req), []Answer{{0, 0, 0}})
	Expect(t, "log ends", []int64{direct.End(0), there.End(0)}, []int64{1, 1})
}
