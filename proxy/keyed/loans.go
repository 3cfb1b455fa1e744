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

// Filling returns the batch that is written for the verdict, without a stamp. raw is the client's batch. If
// isJoined is set, the result is another client's: see keys.Verdict.Joined.
func (kb *Batch) Filling(k *Keys, raw []byte) (some []byte, isJoined bool, err error) {
	k.mu.Lock()
	joined, write := kb.Verdict.Joined(kb.Records)
	k.mu.Unlock()
	if joined == nil {
		some, err = kb.ToWrite(raw)
	} else {
		some, err = (&Batch{Verdict: keys.Verdict{Write: write}}).ToWrite(joined)
	}
	return some, joined != nil, err
}
