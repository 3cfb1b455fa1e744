package proxy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/test/tier"
)

// A client disconnects before it learns that its batch was refused, and its retry fills the
// slot. Another message must not get the same slot, since the broker would drop it.
func TestSlotOfARefusedBatch(t *testing.T) {
	t.Parallel()
	r, release := newHoldingRig(t, kversion.V4_0_0())
	retry := r.dial(t) // over the broker's own address
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 19), nil, true })
	r.addr = r.Addr().String()
	gone := r.dial(t)
	gone.send(produceRequest(8, 1, plain(0, "a", 7)))
	eventually(t, "it is on its way", func() bool { return r.Stats().Stamped.Load() == 1 })
	gone.conn.Close()
	eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	expect(t, "retry", retry.produce(produceRequest(8, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	close(release)
	eventually(t, "the first connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
	expect(t, "another message", r.dial(t).produce(produceRequest(8, 1, plain(0, "b", 8))), []answerOf{{0, 0, 1}})
	expect(t, "log end", r.direct(t).end(0), 2)
}

// A client disconnects while its batch is in flight. The retry is refused, and the client
// sends it again in parts. While the first part is being written, the original is refused as
// well. That says nothing about the part. Each acknowledged record must be stored.
func TestLateRefusalWhileAPartIsWritten(t *testing.T) {
	t.Parallel()
	r, release := newHoldingRig(t, kversion.V4_0_0())
	retry := r.dial(t) // over the broker's own address
	for range 2 {
		r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 19), nil, true })
	}
	r.addr = r.Addr().String()
	gone := r.dial(t)
	gone.send(produceRequest(8, 1, plain(0, "ab", 7)))
	eventually(t, "it is on its way", func() bool { return r.Stats().Stamped.Load() == 1 })
	gone.conn.Close()
	eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	expect(t, "retry", retry.produce(produceRequest(8, 1, plain(0, "ab", 7))), []answerOf{{0, 19, -1}})
	answer := make(chan struct{})
	held := r.holdProduce(answer)
	id := retry.send(produceRequest(8, 1, plain(0, "a", 7)))
	<-held
	close(release)
	eventually(t, "the first connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
	close(answer)
	expect(t, "a part", answersOf(retry.receive(produceRequest(8, 1), id)), []answerOf{{0, 0, 0}})
	expect(t, "the rest", retry.produce(produceRequest(8, 1, plain(0, "b", 7))), []answerOf{{0, 0, 1}})
	expect(t, "log end", r.direct(t).end(0), 2)
}

// The first attempt is refused while the retry is in flight, and Oncegate is killed. The
// client sends the message again. It must be stored once.
func TestKilledAfterALateRefusal(t *testing.T) {
	tier.AlsoWithoutRace(t)
	t.Parallel()
	dir := t.TempDir()
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	r, release := newHoldingRig(t, kversion.V4_0_0(), func(c *Config) { c.Journal = j })
	retry := r.dial(t) // over the broker's own address
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 19), nil, true })
	r.addr = r.Addr().String()
	gone := r.dial(t)
	gone.send(produceRequest(8, 1, plain(0, "a", 7)))
	eventually(t, "it is on its way", func() bool { return r.Stats().Stamped.Load() == 1 })
	gone.conn.Close()
	eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	answer := make(chan struct{})
	held := r.holdProduce(answer)
	id := retry.send(produceRequest(8, 1, plain(0, "a", 7)))
	<-held
	close(release)
	eventually(t, "the first connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
	second := (&journaled{r, dir}).kill(t)
	close(answer)
	retry.receive(produceRequest(8, 1), id) // until it is stored
	again := second.dial(t)
	expect(t, "once more", again.produce(produceRequest(8, 1, plain(0, "a", 7))), []answerOf{{0, 0, 0}})
	expect(t, "log end", again.end(0), 1)
}
