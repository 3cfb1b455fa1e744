package emulator

import (
	"encoding/binary"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream/dial"
)

// A client reads no answers. That must not stop others who write to the same partition.
func TestEmulateClientThatDoesNotRead(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		other, k := newByHand(t, 1)
		e := other.conn.(*emulated).standIn.Emulator
		broker, err := fake.Dial(t)(t.Context(), k.ListenAddrs()[0])
		if err != nil {
			t.Fatal(err)
		}
		deaf := &byHand{t: t, conn: e.Wrap(broker), id: e.newID()}
		defer deaf.conn.Close()
		for range 2 { // the first is being written, and the second waits
			deaf.conn.(*emulated).standIn.client.Write(make([]byte, maxWaiting+1))
		}
		request := wire.AppendRequest(nil, 1, "test", deaf.request(0, 0))
		deaf.conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...))
		defer time.AfterFunc(30*time.Second, func() { other.conn.Close() }).Stop() // or the test would hang
		wait.Until(t, "its batch is stored", func() bool { return k.PartitionInfo("orders", 0).HighWatermark > 0 })
		other.write(0, 0, 0)
	})
}

// Clients can name partitions that don't exist. These must take no memory afterwards.
func TestEmulateForgetsMissingPartitions(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, _ := newByHand(t, 1)
		p.write(0, 0, 0)
		p.write(0, kerr.UnknownTopicOrPartition.Code, 1, 2, 3)
		p.write(1, 0, 0)
		e := p.conn.(*emulated).standIn.Emulator
		e.mu.Lock()
		defer e.mu.Unlock()
		if len(e.partitions) != 1 {
			t.Errorf("%d partitions are known, want 1", len(e.partitions))
		}
	})
}

// The memory budget does not count what an idle connection keeps. So it must not keep a large request.
func TestEmulateIdleConnectionIsSmall(t *testing.T) {
	const size = 16 << 20
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	p, _ := newByHand(t, 1)
	before := heap()
	req := p.request(0, 0)
	req.Topics[0].Partitions[0].Records = make([]byte, size)
	for _, req := range []kmsg.Request{req, kmsg.NewPtrApiVersionsRequest()} {
		if _, err := dial.RoundTrip(t.Context(), p.conn, "test", req); err != nil {
			t.Fatal(err)
		}
	}
	if grown := heap() - before; grown > size/2 {
		t.Errorf("memory grew by %d MiB", grown>>20)
	}
}
