package proxy

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/tier"
)

// journaled is a proxy with a journal.
type journaled struct {
	*rig
	dir string
}

func newJournaled(t *testing.T, broker *kfake.Cluster, dir string, change ...func(*Config)) *journaled {
	t.Helper()
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	return &journaled{newRigBefore(t, broker, broker.ListenAddrs(), append(change, func(c *Config) { c.Journal = j })...), dir}
}

// kill starts another proxy with a copy of the journal, as if the process had been killed now.
func (r *journaled) kill(t *testing.T) *journaled {
	t.Helper()
	return newJournaled(t, r.broker, r.snapshot(t), func(c *Config) { c.GiveUp = time.Minute })
}

// snapshot returns a directory with a copy of the journal. The proxy may still change the file, so it
// is read until it is the same twice. A kill can't leave a mix of two moments.
func (r *journaled) snapshot(t *testing.T) (dir string) {
	t.Helper()
	const name = "inflight"
	dir = t.TempDir()
	for before := []byte(nil); ; {
		now, err := os.ReadFile(filepath.Join(r.dir, name))
		if err != nil || bytes.Equal(now, before) {
			expect(t, "copying the journal", errors.Join(err, os.WriteFile(filepath.Join(dir, name), now, 0o600)), nil)
			return dir
		}
		before = now
	}
}

// Oncegate is killed before it knows whether a batch is stored. The client sends the records
// again, in some form. They are stored once.
func TestKilledWithABatchInFlight(t *testing.T) {
	tier.AlsoWithoutRace(t)
	t.Parallel()
	for name, c := range map[string]struct {
		retry  testBatch
		offset int64
		end    int64
	}{
		"same bytes":           {plain(0, "ab", 7), 0, 2},
		"other timestamps":     {plain(0, "ab", 9), 0, 2},
		"joined with new ones": {plain(0, "abc", 7), 0, 3},
		"a part":               {plain(0, "a", 7), 0, 2},
	} {
		for _, stored := range []bool{true, false} {
			t.Run(name+map[bool]string{true: ", stored", false: ", lost"}[stored], func(t *testing.T) {
				broker := newBroker(t)
				first := newJournaled(t, broker, t.TempDir())
				var arrived atomic.Bool
				release := make(chan struct{})
				broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
					broker.SleepControl(func() { arrived.Store(true); <-release })
					if stored {
						return nil, nil, false
					}
					return refusal(req, 6), nil, true
				})
				client := first.dial(t)
				id := client.send(produceRequest(9, 1, plain(0, "ab", 7)))
				eventually(t, "it is on its way", arrived.Load)
				second := first.kill(t)
				close(release)
				client.receive(produceRequest(9, 1), id)
				client = second.dial(t)
				expect(t, "retry", client.produce(produceRequest(9, 1, c.retry)), []answerOf{{0, 0, c.offset}})
				expect(t, "log end", client.end(0), c.end)
				expect(t, "others go on", client.produce(produceRequest(9, 1, plain(0, "x", 20)))[0].offset, c.end)
			})
		}
	}
}

// Oncegate is killed while batches are in flight, and their clients never come back. The next
// process stores them by itself, in their order, before anything newer of the same client. That also
// works if it is killed before it has done so.
func TestBatchesOfClientsThatAreGone(t *testing.T) {
	t.Parallel()
	first, c, handled := newUnanswered(t, []bool{false, false, false})
	broker := first.broker
	for _, records := range []string{"a", "bc", "d"} {
		c.send(produceRequest(9, 1, plain(0, records, 7)))
	}
	eventually(t, "all are on their way", handled)
	var refused atomic.Int32
	var ready atomic.Bool
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		if ready.Load() {
			return nil, nil, false
		}
		refused.Add(1)
		return refusal(req, wire.NotEnoughReplicas), nil, true
	})
	second := first.kill(t)
	eventually(t, "the next process sends them again", func() bool { return refused.Load() > 0 })
	third := second.kill(t)
	ready.Store(true)
	expect(t, "a newer message", third.dial(t).produce(produceRequest(9, 1, plain(0, "x", 20))), []answerOf{{0, 0, 4}})
	var stored []string
	for _, r := range third.readLog(t, 5) {
		stored = append(stored, string(r.Value))
	}
	expect(t, "log", stored, []string{"a", "b", "c", "d", "x"})
}

// The retry was written into the slot of a batch that an earlier process had left. A second
// restart comes before the client's machine has acknowledged the answer. The next equal
// message must be stored.
func TestSpentBetweenTwoRestarts(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	r := newJournaled(t, broker, t.TempDir())
	var arrived atomic.Bool
	release := make(chan struct{})
	broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		broker.SleepControl(func() { arrived.Store(true); <-release })
		return nil, nil, false
	})
	c := r.dial(t)
	c.send(produceRequest(9, 1, plain(0, "a", 7)))
	eventually(t, "it is on its way", arrived.Load)
	second := r.kill(t)
	close(release)
	expect(t, "retry", second.dial(t).produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	third := second.kill(t)
	expect(t, "the next one", third.dial(t).produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 1}})
}

// A retry was answered, and its client continues. After a restart, the copy that paid for that
// success must not pay again: the next equal message is stored.
func TestSpentBeforeARestart(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	r := newJournaled(t, broker, t.TempDir())
	r.hangUp(t, r.dial(t), plain(0, "a", 7))
	open := r.kill(t)
	expect(t, "retry", r.dial(t).produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	r = r.kill(t)
	expect(t, "the next one", r.dial(t).produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 1}})
	// The control: a copy that had not paid when the process ended still pays after it.
	expect(t, "a retry after a restart", open.dial(t).produce(produceRequest(9, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
}

// A batch is answered with an error, and another one in the same request with success. After a
// restart the first one must still be open.
func TestErrorBesideASuccessOutlivesARestart(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	r := newJournaled(t, broker, t.TempDir())
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := refusal(req, 7).(*kmsg.ProduceResponse)
		stored := &resp.Topics[0].Partitions[1]
		stored.ErrorCode, stored.BaseOffset = 0, 0
		return resp, nil, true
	})
	expect(t, "answers", r.dial(t).produce(produceRequest(9, 1, plain(0, "a", 7), plain(1, "z", 7))), []answerOf{{0, 7, -1}, {1, 0, 0}})
	expect(t, "open copies", r.kill(t).OpenCopies(), 1)
}

// Nobody knows whether a batch of two records is stored. One of them is sent again. Oncegate
// is killed while it writes that record into the batch's slot. Then the other record is sent
// again: it isn't stored yet.
func TestKilledWhileAPartIsStored(t *testing.T) {
	tier.AlsoWithoutRace(t)
	t.Parallel()
	broker := newBroker(t)
	first := newJournaled(t, broker, t.TempDir())
	c := first.dial(t)
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 7), nil, true })
	expect(t, "both", c.produce(produceRequest(9, 1, plain(0, "ab", 7))), []answerOf{{0, 7, -1}})
	release := make(chan struct{})
	held := first.holdProduce(release)
	id := c.send(produceRequest(9, 1, plain(0, "a", 7)))
	<-held
	second := first.kill(t)
	close(release)
	c.receive(produceRequest(9, 1), id) // until it is stored
	c = second.dial(t)
	expect(t, "the other", c.produce(produceRequest(9, 1, plain(0, "b", 7)))[0].code, 0)
	expect(t, "log end", c.end(0), 2)
}

// The client names its topic by an id that it has learnt before Oncegate was started. Its batch
// in flight is sent again after a kill, like any other.
func TestBatchByTopicIDIsSentAfterAKill(t *testing.T) {
	t.Parallel()
	first, c, handled := newUnanswered(t, []bool{false})
	c.send(first.byID(produceRequest(13, 1, plain(0, "a", 7))))
	eventually(t, "it is on its way", handled)
	second := first.kill(t)
	expect(t, "a newer message", second.dial(t).produce(produceRequest(9, 1, plain(0, "x", 20))), []answerOf{{0, 0, 1}})
}
