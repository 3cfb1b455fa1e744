package keying

import (
	"hash/maphash"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// countRepeats counts the repeats in a batch whose client gets a success. If an idempotent producer has had a
// success for the same sequences before, Kafka alone would have left them out, too.
func (s counting) countRepeats(kb *keyed.Batch, repeats uint64) {
	retried := min(repeats, s.noteSequences(kb))
	if repeats > 0 {
		s.client.Counts().Idempotent.Add(retried)
		s.client.Counts().ByID.Add(repeats - retried)
	}
}

// noteSequences remembers the client's own sequences, and returns how many records had them before.
func (s counting) noteSequences(kb *keyed.Batch) (retried uint64) {
	if kb.Producer.ID < 0 {
		return 0
	}
	type sequence struct {
		keys.Producer
		epoch int16
		first int32
	}
	parts := kb.Parts
	if parts == nil {
		parts = []int32{int32(len(kb.Records))}
	}
	at := sequence{kb.Producer, kb.Epoch, kb.First}
	for _, n := range parts {
		if s.cfg.answered.Add(maphash.Comparable(placeSeed, at), 1) == 0 {
			retried += uint64(n)
		}
		at.first = nextSequence(at.first + n - 1)
	}
	return retried
}
