package windows

import (
	"slices"
	"testing"

	"github.com/oncegate/oncegate/dedup"
)

const link = dedup.Link(7)

func batchOf(producerID int64, sequence int32) *Batch {
	return &Batch{Topic: 1, ProducerID: producerID, First: sequence, Last: sequence, Link: link, Leader: 1}
}

// There are more producers than shards.
func TestEachRetryFindsItsWindow(t *testing.T) {
	const producers = 4 * shardCount
	w := New(dedup.Options{}, func(dedup.Link) {})
	for id := range int64(producers) {
		b := batchOf(id, 0)
		if v := w.Submit(b, 1); v.Kind != dedup.Forward {
			t.Fatalf("the first batch of producer %d: %+v", id, v)
		}
		w.Stored(b, 100+id, 1)
	}
	for id := range int64(producers) {
		if v := w.Submit(batchOf(id, 0), 2); v.Kind != dedup.Duplicate || v.Offset != 100+id {
			t.Errorf("the retry of producer %d: %+v", id, v)
		}
	}
	if n := w.Stats().Windows; n != producers {
		t.Errorf("%d windows, want %d", n, producers)
	}
}

func TestWaitingConnectionIsWoken(t *testing.T) {
	for name, end := range map[string]func(*Table, *Batch){
		"stored":  func(w *Table, b *Batch) { w.Stored(b, 0, 1) },
		"refused": func(w *Table, b *Batch) { w.Failed(b, 19, 1) },
		"lost":    (*Table).Lost,
	} {
		var woken []dedup.Link
		w := New(dedup.Options{}, func(l dedup.Link) { woken = append(woken, l) })
		first := batchOf(1, 0)
		w.Submit(first, 1)
		if v := w.Submit(batchOf(1, 1), 1); v.Kind != dedup.Wait {
			t.Fatalf("%s: the second batch: %+v", name, v)
		}
		end(w, first)
		if !slices.Equal(woken, []dedup.Link{link}) {
			t.Errorf("%s: links %v are woken, want %v", name, woken, link)
		}
	}
}
