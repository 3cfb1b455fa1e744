package proxy

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/dedup/keys"
)

// A record of an aborted transaction was never stored, so it must be stored when it comes again.
// Therefore enforce stores all records of transactions, and observe must not count them as repeated.
func TestTransactionsHaveNoKeys(t *testing.T) {
	t.Parallel()
	for _, observe := range []bool{false, true} {
		r := newKeyedRig(t, func(c *Config) { c.Keys.Rules[0].Observe = observe })
		client := r.client(t, kgo.TransactionalID("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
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
		expect(t, "records and markers in the log", r.direct(t).end(0), 4)
		expect(t, "repeated", r.Stats().KeysRepeated.Load(), 0)
		expect(t, "records without a key", r.Stats().Keyless.Load(), 2)
	}
}

// Messages with acks=0 are counted like others.
func TestUnansweredMessagesAreCounted(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	c := r.dial(t)
	c.send(produceRequest(9, 0, plain(0, "aa", recent)))
	expect(t, "log end", c.end(0), 1)
	expect(t, "left out, and without a key", []uint64{r.Stats().KeysLeftOut.Load(), r.Stats().Keyless.Load()}, []uint64{1, 0})
}

// The files also hold keys whose window is over. After a restart, they must not count as dropped for
// want of room: that raises an alert.
func TestOldKeysAreNotDroppedAtARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	small := func(c *Config) {
		keysIn(dir)(c)
		c.Keys.Window, c.Keys.Bytes = time.Millisecond, 3*keys.KeyBytes
	}
	r := newRig(t, small)
	expect(t, "first", r.insist(t, plain(0, "ab", recent)).code, 0)
	time.Sleep(time.Second) // the files know times to the second
	eventually(t, "their window is over", func() bool { return r.KeyStats().Stored == 0 })
	expect(t, "second", r.insist(t, plain(0, "cd", recent)).code, 0)
	r.keys.Close()
	expect(t, "dropped", newRigBefore(t, r.broker, r.broker.ListenAddrs(), small).KeyStats().Dropped, 0)
}
