package ids_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A record of an aborted transaction was never stored, so it must be stored when it comes again.
// Therefore enforce stores all records of transactions, and observe must not count them as repeated.
func TestTransactionsHaveNoIDs(t *testing.T) {
	t.Parallel()
	for _, observe := range []bool{false, true} {
		r := NewRuledRig(t, func(c *proxy.Config) { c.IDs.Rules[0].Observe = observe })
		client := r.Client(t, kgo.TransactionalID("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			if err := client.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			if err := client.ProduceSync(t.Context(), &kgo.Record{Value: []byte("a")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if err := client.EndTransaction(t.Context(), end); err != nil {
				t.Fatal(err)
			}
		}
		Expect(t, "records and markers in the log", r.Direct(t).End(0), 4)
		Expect(t, "repeated", r.Stats().IDsRepeated.Load(), 0)
		Expect(t, "records without a key", r.Stats().WithoutID.Load(), 2)
	}
}

// Messages with acks=0 are counted like others.
func TestUnansweredMessagesAreCounted(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t)
	c := r.Dial(t)
	c.Send(ProduceRequest(9, 0, Plain(0, "aa", Recent)))
	Expect(t, "log end", c.End(0), 1)
	Expect(t, "left out, and without a key", []uint64{r.Stats().IDsLeftOut.Load(), r.Stats().WithoutID.Load()}, []uint64{1, 0})
}

// The files also hold ids whose window is over. After a restart, they must not count as dropped for
// want of room: that raises an alert.
func TestOldIDsAreNotDroppedAtARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	small := func(c *proxy.Config) {
		idsIn(dir)(c)
		c.IDs.Window, c.IDs.Bytes = time.Millisecond, 3*ids.IDBytes
	}
	r := NewRig(t, small)
	Expect(t, "first", r.Insist(t, Plain(0, "ab", Recent)).Code, 0)
	time.Sleep(time.Second) // the files know times to the second
	Eventually(t, "their window is over", func() bool { return r.IDStats().Stored == 0 })
	Expect(t, "second", r.Insist(t, Plain(0, "cd", Recent)).Code, 0)
	r.IDs.Close()
	Expect(t, "dropped", NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), small).IDStats().Dropped, 0)
}
