package attempts

import (
	"context"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/internal/meaning"
)

// electedWithin is how long after a former leader's answer the next one is looked for.
const electedWithin = 500 * time.Millisecond

// Follow writes a batch to its partition's new leader, exactly as it went to the former one. That one
// may have stored it. The stamp makes the second write safe also for records without a key,
// which a new attempt would store again. ok reports whether the answer says that the slot is full.
func (a *Attempts) Follow(ctx context.Context, to logs.PartitionLog, slot keys.Slot, batch []byte, answered time.Time) (_ logs.Appended, ok bool) {
	for pauses := new(backoff.Pauses); ; {
		told, err := to.Append(ctx, batch)
		var m meaning.Meaning
		if err == nil {
			m = meaning.Of(meaning.Answer{Code: told.Answer().ErrorCode, Offset: told.Answer().BaseOffset, Resent: true, Slot: meaning.Mixed})
		}
		if a.NoteErrand(slot, told, m, err); err == nil && m.Cause != meaning.NotLeader {
			return told, m.Outcome == meaning.Stored || m.Taken
		}
		if !pauses.Wait(ctx, answered.Add(electedWithin)) {
			return told, false
		}
	}
}
