package emulator

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/upstream/dial"
)

// A retry is damaged on its way. That is no sequence that is used again: the batch stays known, and so
// do those behind it.
func TestEmulateDamagedRetry(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, k := newByHand(t, 1)
		p.value = "a"
		p.write(0, 0, 0)
		p.write(1, 0, 0)
		damaged := p.request(0, 0)
		batch := damaged.Topics[0].Partitions[0].Records
		batch[len(batch)-2]++ // the value
		answer, err := dial.RoundTrip(t.Context(), p.conn, "test", damaged)
		if err != nil {
			t.Fatal(err)
		}
		if code := answer.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != kerr.CorruptMessage.Code {
			t.Errorf("code %d for the damaged batch", code)
		}
		p.write(0, 0, 0)
		p.write(1, 0, 0)
		if end := k.PartitionInfo("orders", 0).HighWatermark; end != 2 {
			t.Errorf("%d records are stored, want 2", end)
		}
	})
}

// A client has used a sequence again, so the log has its mark twice. After a restart, a retry must find
// its own batch.
func TestEmulateSequenceUsedAgainBeforeARestart(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, k := newByHand(t, 1)
		write := func(sequence int32, value string) {
			p.value = value
			p.write(sequence, 0, 0)
		}
		write(0, "a")
		write(0, "b")
		write(1, "c")
		var err error
		if p.conn, err = connect(t, lossy(t, new(atomic.Bool)), k.ListenAddrs()[0]); err != nil {
			t.Fatal(err)
		}
		write(0, "b")
		write(1, "c")
		write(2, "d")
		if got := fake.Stored(t, k); got != "a b c d" {
			t.Errorf("stored %q", got)
		}
	})
}
