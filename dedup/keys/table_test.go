package keys

import (
	"testing"
	"time"
)

// Each key of a large batch comes twice. That must be quick, since every client waits for it.
func TestManyKeysComeTwice(t *testing.T) {
	const n = 1 << 18
	batch := make([]Record, 2*n)
	for i := range batch {
		batch[i].Key = Key{uint64(i % n), 1}
	}
	began := time.Now()
	v := NewTable(NewWindow(1, 0)).Submit(batch, Slot{})
	if took := time.Since(began); took > 5*time.Second || len(v.Write) != n {
		t.Errorf("Submit took %v, and %d records are written", took, len(v.Write))
	}
}
