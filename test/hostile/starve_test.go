package hostile

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/bench/null"
	"github.com/oncegate/oncegate/test/kit/process"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// A few clients send only the beginning of large frames. They must not hold memory that others
// need.
func TestHalfSentFramesStarveNobody(t *testing.T) {
	g := startGate(t, "FRAME_TIMEOUT=30s")
	beginning := make([]byte, 5<<10)
	binary.BigEndian.PutUint32(beginning, 99<<20)
	binary.BigEndian.PutUint16(beginning[6:], 9) // a Produce request of that version
	for range 8 {
		dial(t, g).Write(beginning)
	}
	wait.Until(t, "they have memory", func() bool { return g.Metric(t, "oncegate_budget_used_bytes") > 0 })
	wait.Until(t, "their bytes are read", func() bool { return !process.HasUnread(g.PID(), g.Port) })
	t.Logf("8 clients that sent 5 KiB of 99 MiB hold %d KiB", g.Metric(t, "oncegate_budget_used_bytes")>>10)
	other, err := raw.Dial(g.Bootstrap(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	started := time.Now()
	for n := range int32(5) {
		large := &raw.Batch{Topic: null.Topic, PID: 1, First: n, Values: [][]byte{make([]byte, 20<<20)}}
		if _, err := other.Ask(raw.Request(large)); err != nil {
			t.Fatal(err)
		}
	}
	took := time.Since(started)
	t.Logf("another client's 5 × 20 MiB took %v", took.Round(time.Millisecond))
	if took > 20*time.Second {
		t.Error("it had to wait for the half-sent frames")
	}
}
