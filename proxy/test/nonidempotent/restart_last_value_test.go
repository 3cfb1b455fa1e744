package proxy

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/test/tap"
)

// newUnanswered returns a proxy whose bootstrap address leads to a broker that answers no Produce
// request. stored says which of them it stores. The broker's own address works.
func newUnanswered(t *testing.T, stored []bool, change ...func(*Config)) (r *journaled, c *testClient, handled func() bool) {
	t.Helper()
	broker := newBroker(t)
	var count atomic.Int32
	addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key != kmsg.Produce {
			x.Pass()
			return
		}
		if n := int(count.Load()); n < len(stored) && stored[n] {
			x.Forward()
		}
		count.Add(1)
	}))
	dir := t.TempDir()
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	r = &journaled{newRigBefore(t, broker, []string{addr}, append(change, func(c *Config) { c.Journal, c.GiveUp = j, time.Minute })...), dir}
	t.Cleanup(func() {
		for _, s := range r.probes() {
			s.Kill()
		}
	})
	c = (&rig{addr: r.Addr().String()}).dial(t)
	return r, c, func() bool { return int(count.Load()) >= len(stored) }
}

// killForLong is kill, but the next process comes too late to send anything again.
func (r *journaled) killForLong(t *testing.T, change ...func(*Config)) *journaled {
	t.Helper()
	dir := r.snapshot(t)
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range j.Left {
		n.Wait()
	}
	j.Close()
	return newJournaled(t, r.broker, dir, change...)
}

// values returns all values in the log.
func (r *rig) values(t *testing.T) (all string) {
	t.Helper()
	for _, record := range r.readLog(t, int(r.direct(t).end(0))) {
		all += string(record.Value)
	}
	return all
}

// k=1 and k=2 are in flight when Oncegate is killed, and it is left to the client to send them again.
// The log must end with k=2, and hold it twice only if that is needed.
func TestValuesAreRetriedAfterAKill(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stored   []bool
		together bool
		want     string
	}{
		"none stored, together":     {[]bool{false, false}, true, "12"},
		"both stored, together":     {[]bool{true, true}, true, "12"},
		"both stored, one by one":   {[]bool{true, true}, false, "12"},
		"second stored, together":   {[]bool{false, true}, true, "212"},
		"second stored, one by one": {[]bool{false, true}, false, "212"},
	} {
		t.Run(name, func(t *testing.T) {
			first, client, handled := newUnanswered(t, c.stored)
			one, two := produceValue(1, "1", -1, 0), produceValue(1, "2", -1, 0)
			client.send(one)
			client.send(two)
			eventually(t, "both are in flight", handled)
			second := first.killForLong(t)
			client = second.dial(t)
			if c.together {
				release := make(chan struct{})
				second.holdProduce(release)
				time.AfterFunc(50*time.Millisecond, func() { close(release) }) // the broker takes a while
				for _, id := range []int32{client.send(one), client.send(two)} {
					expect(t, "code", answersOf(client.receive(one, id))[0].code, 0)
				}
			} else {
				expect(t, "k=1", client.produce(one)[0].code, 0)
				expect(t, "k=2", client.produce(two)[0].code, 0)
			}
			expect(t, "log", second.values(t), c.want)
		})
	}
}
