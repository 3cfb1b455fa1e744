package nonidempotent_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A client disconnects before it learns that its batch was refused, and its retry fills the
// slot. Another message must not get the same slot, since the broker would drop it.
func TestSlotOfARefusedBatch(t *testing.T) {
	t.Parallel()
	r, release := NewHoldingRig(t, kversion.V4_0_0())
	retry := r.Dial(t) // over the broker's own address
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 19), nil, true })
	r.BrokerAddr = r.Addr().String()
	gone := r.Dial(t)
	gone.Send(ProduceRequest(8, 1, Plain(0, "a", 7)))
	Eventually(t, "it is on its way", func() bool { return r.Stats().Stamped.Load() == 1 })
	gone.Conn.Close()
	Eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	Expect(t, "retry", retry.Produce(ProduceRequest(8, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	close(release)
	Eventually(t, "the first connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
	Expect(t, "another message", r.Dial(t).Produce(ProduceRequest(8, 1, Plain(0, "b", 8))), []Answer{{0, 0, 1}})
	Expect(t, "log end", r.Direct(t).End(0), 2)
}

// A client disconnects while its batch is in flight. The retry is refused, and the client
// sends it again in parts. While the first part is being written, the original is refused as
// well. That says nothing about the part. Each acknowledged record must be stored.
func TestLateRefusalWhileAPartIsWritten(t *testing.T) {
	t.Parallel()
	r, release := NewHoldingRig(t, kversion.V4_0_0())
	retry := r.Dial(t) // over the broker's own address
	for range 2 {
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 19), nil, true })
	}
	r.BrokerAddr = r.Addr().String()
	gone := r.Dial(t)
	gone.Send(ProduceRequest(8, 1, Plain(0, "ab", 7)))
	Eventually(t, "it is on its way", func() bool { return r.Stats().Stamped.Load() == 1 })
	gone.Conn.Close()
	Eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	Expect(t, "retry", retry.Produce(ProduceRequest(8, 1, Plain(0, "ab", 7))), []Answer{{0, 19, -1}})
	answer := make(chan struct{})
	held := r.HoldProduce(answer)
	id := retry.Send(ProduceRequest(8, 1, Plain(0, "a", 7)))
	<-held
	close(release)
	Eventually(t, "the first connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
	close(answer)
	Expect(t, "a part", AnswersOf(retry.Receive(ProduceRequest(8, 1), id)), []Answer{{0, 0, 0}})
	Expect(t, "the rest", retry.Produce(ProduceRequest(8, 1, Plain(0, "b", 7))), []Answer{{0, 0, 1}})
	Expect(t, "log end", r.Direct(t).End(0), 2)
}

// The first attempt is refused while the retry is in flight, and Oncegate is killed. The
// client sends the message again. It must be stored once.
func TestKilledAfterALateRefusal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	r, release := NewHoldingRig(t, kversion.V4_0_0(), func(c *proxy.Config) { c.Journal = j })
	retry := r.Dial(t) // over the broker's own address
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, 19), nil, true })
	r.BrokerAddr = r.Addr().String()
	gone := r.Dial(t)
	gone.Send(ProduceRequest(8, 1, Plain(0, "a", 7)))
	Eventually(t, "it is on its way", func() bool { return r.Stats().Stamped.Load() == 1 })
	gone.Conn.Close()
	Eventually(t, "it is open", func() bool { return r.OpenCopies() == 1 })
	answer := make(chan struct{})
	held := r.HoldProduce(answer)
	id := retry.Send(ProduceRequest(8, 1, Plain(0, "a", 7)))
	<-held
	close(release)
	Eventually(t, "the first connection has ended", func() bool { return r.Stats().Connections.Load() == 1 })
	second := (&Journaled{Rig: r, Dir: dir}).Kill(t)
	close(answer)
	retry.Receive(ProduceRequest(8, 1), id) // until it is stored
	again := second.Dial(t)
	Expect(t, "once more", again.Produce(ProduceRequest(8, 1, Plain(0, "a", 7))), []Answer{{0, 0, 0}})
	Expect(t, "log end", again.End(0), 1)
}
