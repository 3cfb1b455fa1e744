package ids_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// idsIn returns a change that notes ids in a directory.
func idsIn(dir string) func(*proxy.Config) {
	return func(c *proxy.Config) {
		ByContent(c)
		NotFilling(c) // only the journal may bring the ids back
		c.IDs.Journal.Dir, c.IDs.Journal.Log = dir, zap.NewNop()
	}
}

// killed starts another proxy with a copy of what the first has noted, as if that had been
// killed now.
func killed(t *testing.T, broker *kfake.Cluster, dir string, change ...func(*proxy.Config)) (r *Rig, copied string) {
	t.Helper()
	copied = t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return NewRigBefore(t, broker, broker.ListenAddrs(), append(change, idsIn(copied))...), copied
}

// Oncegate is killed several times. It still knows which ids are stored, and which may be.
func TestIDsSurviveKills(t *testing.T) {
	t.Parallel()
	broker := NewBroker(t)
	dir := t.TempDir()
	r := NewRigBefore(t, broker, broker.ListenAddrs(), idsIn(dir))
	Expect(t, "stored", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "ab", Recent))), []Answer{{0, 0, 0}})
	release := make(chan struct{})
	held := r.HoldProduce(release)
	c := r.Dial(t)
	id := c.Send(ProduceRequest(9, 1, Plain(1, "cde", Recent)))
	<-held
	next, dir := killed(t, broker, dir)
	close(release)
	c.Receive(ProduceRequest(9, 1), id)
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
	Expect(t, "not stored", next.Dial(t).Produce(ProduceRequest(9, 1, Plain(2, "fg", Recent)))[0].Code, InDoubt)
	for range 2 {
		next, dir = killed(t, broker, dir)
		Expect(t, "stored before", next.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "ab", Recent))), []Answer{{0, 0, 0}})
		Expect(t, "in flight then", next.Dial(t).Produce(ProduceRequest(9, 1, Plain(1, "dx", Recent)))[0].Code, 0)
		Expect(t, "failed before", next.Dial(t).Produce(ProduceRequest(9, 1, Plain(2, "g", Recent)))[0].Code, 0)
		Expect(t, "log ends", next.Dial(t).Ends(3), []int64{2, 4, 1})
	}
	Expect(t, "known keys", next.IDStats().Stored, 7)
}

// A batch with ids is in flight at a kill, and a later one without has arrived. The next process must not store the
// second ahead of the first.
func TestBatchWithoutIDsKeepsItsPlaceAfterAKill(t *testing.T) {
	t.Parallel()
	first, c, handled := NewUnanswered(t, []bool{false}, ByHeader)
	withID, without := Mixed("a"), Mixed("B")
	c.Send(ProduceRequest(9, 1, withID))
	Eventually(t, "the first is on its way", handled)
	c.Send(ProduceRequest(9, 1, without))
	Eventually(t, "the second has arrived", func() bool { return peer.Unread(first.TheSession(t).Socket) == 0 })

	c = NewJournaled(t, first.Broker, first.Snapshot(t), ByHeader, func(c *proxy.Config) { c.GiveUp = time.Minute }).Dial(t)
	for offset, retry := range []Batch{withID, without} {
		Expect(t, "the retry's offset", c.Produce(ProduceRequest(9, 1, retry))[0].Offset, int64(offset))
	}
}

// A batch in flight at a kill has values with and without an id. Its retry is stored once. After its success, an equal
// value without an id is a new message.
func TestValuesBesideIDsAcrossKills(t *testing.T) {
	t.Parallel()
	for _, stored := range []bool{true, false} {
		for _, kills := range []int{1, 2} {
			t.Run(fmt.Sprintf("stored: %v, kills: %d", stored, kills), func(t *testing.T) {
				t.Parallel()
				store := storeThatOutlivesKills(t, "journal")
				r, c, handled := NewUnanswered(t, []bool{stored}, ByHeader, store)
				restart := func() *Client {
					r = NewJournaled(t, r.Broker, r.Snapshot(t), ByHeader, store, func(c *proxy.Config) { c.GiveUp = time.Minute })
					return r.Dial(t)
				}
				c.Send(ProduceRequest(9, 1, Mixed("AbC")))
				Eventually(t, "it is on its way", handled)
				for range kills {
					c = restart()
				}
				Expect(t, "the retry's error", c.Produce(ProduceRequest(9, 1, Mixed("AbC")))[0].Code, 0)
				Expect(t, "records after the retry", c.End(0), 3)
				Expect(t, "another batch's error", c.Produce(ProduceRequest(9, 1, Mixed("De")))[0].Code, 0)
				c = restart()
				Expect(t, "the equal values' error", c.Produce(ProduceRequest(9, 1, Mixed("ACD")))[0].Code, 0)
				Expect(t, "records at the end", c.End(0), 8)
			})
		}
	}
}
