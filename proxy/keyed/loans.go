package keyed

import (
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
)

// AreVolatile reports whether the keys are lost if the process ends.
func (k *Keys) AreVolatile() bool { return k.Store == nil && k.Journal.Dir == "" }

// Told is keys.Table.Told under the lock. If state is nil, the broker will never tell.
func (k *Keys) Told(kb *Batch, state *keys.ProducerState) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if state == nil {
		kb.Table.NotTold(kb.Mine)
	} else {
		k.meet(kb.Mine.Topic, kb)
		k.known.SetTime(time.Now().UnixMilli())
		kb.Table.Told(kb.Mine, *state)
	}
}
