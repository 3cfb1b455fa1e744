package emulator

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/emulate"
)

// A producer of an earlier process is forgotten. Later producers still count as new, so that their
// first batches are not looked for in the log.
func TestNewProducerAfterAForgottenOne(t *testing.T) {
	t.Parallel()
	e := New(Config{})
	p := e.partition(place{})
	p.core.Stored(emulate.Batch{ProducerID: e.newID() + 1000}, 0, e.now())
	e.started = e.started.Add(-25 * time.Hour)
	e.sweep(p)
	if isNew := e.IsNew(e.newID()); p.core.Len() != 0 || !isNew {
		t.Errorf("%d producers are left; the next one is new: %t", p.core.Len(), isNew)
	}
}
