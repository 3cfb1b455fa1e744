package proxy

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/tap"
)

// newMovingRig has a bootstrap address that leads to one cluster, and to another one after
// move. Existing connections stay where they are.
func newMovingRig(t *testing.T) (r *rig, move func(), there *testClient) {
	t.Helper()
	ours, other := clusterAt(t, freePort(t), "ours"), clusterAt(t, freePort(t), "other")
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
	r = newRigBefore(t, ours, []string{addr})
	r.addr = r.Addr().String()
	there = (&rig{broker: other}).direct(t)
	return r, func() { target.Store(other) }, there
}

// A broker's name leads to another cluster by the time that a connection is renewed. The
// session must stay in its old cluster, which its producer ids come from. In the other cluster
// the same ids belong to other producers, and its batches would be taken for theirs.
func TestRenewalStaysInItsCluster(t *testing.T) {
	t.Parallel()
	r, move, there := newMovingRig(t)
	c := r.dial(t)
	expect(t, "before", c.produce(produceRequest(9, 1, plain(0, "a", 1))), []answerOf{{0, 0, 0}})
	s := r.theSession(t)
	for first := range int32(2) {
		expect(t, "another producer", there.produce(produceRequest(9, -1, testBatch{pid: s.Pipeline().OwnIDs().All()[0].ID(), first: first, count: 1}))[0].code, 0)
	}
	move()
	s.EndsIn(time.Millisecond)
	s.AwaitRenewal()
	expect(t, "after", c.produce(produceRequest(9, 1, plain(0, "b", 2))), []answerOf{{0, 0, 1}})
	expect(t, "log ends", []int64{r.direct(t).end(0), there.end(0)}, []int64{2, 2})
}

// A session that is still connected to the previous cluster must not use producer ids of the
// next one.
func TestProducerIDsAreOfTheSessionsCluster(t *testing.T) {
	t.Parallel()
	r, move, there := newMovingRig(t)
	direct := r.direct(t)
	expect(t, "another producer", direct.produce(produceRequest(9, -1, testBatch{pid: 7, count: 1})), []answerOf{{0, 0, 0}})
	c := r.dial(t)
	c.producerID() // so that it is connected
	move()
	r.dial(t).producerID()
	req := produceRequest(9, 1, plain(0, "a", 1))
	if err := c.sendQuietly(req); err != nil {
		t.Fatal(err)
	}
	if _, err := readFrame(c.conn); err == nil && direct.end(0)+there.end(0) == 1 {
		t.Error("the batch was answered, but is not stored")
	}
	expect(t, "when it comes again", r.dial(t).produce(req), []answerOf{{0, 0, 0}})
	expect(t, "log ends", []int64{direct.end(0), there.end(0)}, []int64{1, 1})
}
