package ids

import (
	"fmt"
	"runtime"
	"testing"
)

// BenchmarkIDs claims and stores ids, in batches of 100, until so many are known. Then it looks
// up as many again. It reports the ids a second, and the bytes that each takes.
func BenchmarkIDs(b *testing.B) {
	const size = 100
	for _, known := range []int{1e6, 1e7} {
		b.Run(fmt.Sprint(known), func(b *testing.B) {
			for range b.N {
				before := heapBytes()
				table := NewTableIn(NewMemory(known, 0))
				batch := make([]Record, size)
				slot := Slot{ProducerID: 1}
				fill := func(from int) {
					for i := range batch {
						n := uint64(from + i + 1) // the zero Id is none
						batch[i] = Record{ID: ID{n * 0x9e3779b97f4a7c15, n}, Fingerprint: n}
					}
				}
				b.ResetTimer()
				for n := 0; n < known; n += size {
					fill(n)
					v := table.Submit(batch, slot)
					table.Acknowledged(&v, batch, int64(n))
				}
				claimed := float64(known) / b.Elapsed().Seconds()
				b.ResetTimer() // this also clears what was reported
				for n := 0; n < known; n += size {
					fill(n)
					if v := table.Submit(batch, slot); v.Claim != nil {
						b.Fatal("a stored key is not known")
					}
				}
				b.ReportMetric(float64(known)/b.Elapsed().Seconds(), "known/s")
				b.ReportMetric(claimed, "new/s")
				b.ReportMetric(float64(heapBytes()-before)/float64(known), "B/key")
				runtime.KeepAlive(table)
			}
		})
	}
}

func heapBytes() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
