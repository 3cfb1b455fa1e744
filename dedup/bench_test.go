package dedup

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/oncegate/oncegate/dedup/sequence"
)

// submitStored submits a new batch of a known producer, reports it stored, and turns b into
// the next batch.
func submitStored(table *Table, b *Batch, offset int64) {
	table.Submit(b, 1)
	table.Stored(b, offset, 1, nil)
	b.First = sequence.Next(b.Last)
	b.Last = b.First
}

func BenchmarkSubmitStored(b *testing.B) {
	for _, producers := range []int{1, 1000, 100_000} {
		b.Run(fmt.Sprintf("producers=%d", producers), func(b *testing.B) {
			table := NewTable(Options{})
			batches := make([]Batch, producers)
			for i := range batches {
				batches[i] = Batch{Topic: 1, ProducerID: int64(i), Link: 1}
				submitStored(table, &batches[i], 0)
			}
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				submitStored(table, &batches[i], 1)
				if i++; i == producers {
					i = 0
				}
			}
		})
	}
}

func BenchmarkDuplicate(b *testing.B) {
	table := NewTable(Options{})
	batch := Batch{Topic: 1, ProducerID: 7, Link: 1}
	again := batch
	submitStored(table, &batch, 5)
	b.ReportAllocs()
	for b.Loop() {
		if v := table.Submit(&again, 1); v.Kind != Duplicate {
			b.Fatal(v)
		}
	}
}

// The hot path allocates nothing.
func TestHotPathAllocatesNothing(t *testing.T) {
	table := NewTable(Options{})
	batch := Batch{Topic: 1, ProducerID: 7, Link: 1}
	submitStored(table, &batch, 0)
	if n := testing.AllocsPerRun(1000, func() { submitStored(table, &batch, 1) }); n != 0 {
		t.Errorf("a new batch costs %v allocations", n)
	}
	again := Batch{Key: batch.Key, First: batch.First - 1, Last: batch.First - 1, Link: 1}
	if n := testing.AllocsPerRun(1000, func() { table.Submit(&again, 1) }); n != 0 {
		t.Errorf("a duplicate costs %v allocations", n)
	}
}

// BenchmarkIdleProducers measures the memory that a million idle producers take.
func BenchmarkIdleProducers(b *testing.B) {
	const producers = 1_000_000
	for b.Loop() {
		before := heap()
		// The proxy uses 64 tables, too.
		tables := make([]*Table, 64)
		for i := range tables {
			tables[i] = NewTable(Options{})
		}
		for i := range producers {
			batch := Batch{Topic: 1, ProducerID: int64(i), Link: 1}
			submitStored(tables[i%64], &batch, 0)
		}
		b.ReportMetric(float64(heap()-before)/producers, "B/producer")
		runtime.KeepAlive(tables)
	}
}

func heap() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
