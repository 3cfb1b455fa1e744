package hostile

import (
	"encoding/binary"
	"sync"
	"testing"

	"github.com/oncegate/oncegate/test/kit/wait"
)

// Many clients send small frames without the last byte. Together they must not take more memory
// than the budget for requests.
func TestManyHalfSentFrames(t *testing.T) {
	g := startGate(t, "MEMORY_BUDGET_BYTES=32MiB", "MAX_FRAME_BYTES=16MiB", "FRAME_TIMEOUT=10m")
	before := usageOf(t, g)
	most := peak(t, g)
	const clients, size = 500, 127 << 10
	half := make([]byte, size)
	binary.BigEndian.PutUint32(half, size+1)
	binary.BigEndian.PutUint16(half[6:], 9) // a Produce request of that version
	var writers sync.WaitGroup
	t.Cleanup(writers.Wait) // after their connections are closed
	for range clients {
		conn := dial(t, g)
		writers.Go(func() { conn.Write(half) }) // it may not be read
	}
	wait.Until(t, "those wait for whom the budget has no room", func() bool {
		return g.Metric(t, "oncegate_budget_waits_total") >= clients-32<<20/size
	})
	grown := most() - before.rss
	t.Logf("%d × %d KiB: memory grew by %.1f MiB at most", clients, size>>10, float64(grown)/1024)
	if grown > 64<<10 {
		t.Errorf("memory grew by %d KiB", grown)
	}
}
