package idtable

import (
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/ids/originals"
)

// An id's entry has the digests of the rule that has stored it. A batch under another rule needs the original itself. Only
// its table learns the result. A shared store keeps its entry, since the other rule may still be running.

// storedCopy names an original as its entry does.
type storedCopy struct {
	mark      uint64
	partition int32
	offset    int64
}

// MissingOriginals returns the originals that must be looked for before a batch's repeats can be compared.
func (k *Keys) MissingOriginals(kb *Batch) []originals.Original {
	k.mu.Lock()
	defer k.mu.Unlock()
	return kb.redigest()
}

// redigest gives the table the originals that were found, and returns those that nobody has looked for. The lock is held.
func (kb *Batch) redigest() (missing []originals.Original) {
	kb.Table.Redigest(kb.Records, func(r *keys.Record, entry keys.Place) (uint16, keys.LongSum, bool) {
		o, wasSought := kb.originals[storedCopy{r.Fingerprint, entry.Partition, entry.Offset}]
		if !wasSought {
			missing = append(missing, originals.Original{Fingerprint: r.Fingerprint, Place: entry})
		}
		return o.Sum, o.LongSum, o.IsFound
	})
	return missing
}

// NoteOriginals records the result for each missing original, found or not. None is asked for again.
func (kb *Batch) NoteOriginals(missing, results []originals.Original) {
	if kb.originals == nil {
		kb.originals = make(map[storedCopy]originals.Original, len(missing))
	}
	for n, o := range missing {
		kb.originals[storedCopy{o.Fingerprint, o.Partition, o.Offset}] = results[n]
	}
}

// HasOneContent is keys.Claim.HasOneContent for the batch's verdict, under the lock.
func (k *Keys) HasOneContent(kb *Batch) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return kb.Verdict.Claim.HasOneContent()
}

// HasOneOrder is keys.Claim.HasOneOrder for the batch's verdict, under the lock.
func (k *Keys) HasOneOrder(kb *Batch) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return kb.Verdict.Claim.HasOneOrder()
}

// HasOneBatch is keys.Claim.HasOneBatch for the batch's verdict, under the lock.
func (k *Keys) HasOneBatch(kb *Batch) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return kb.Verdict.Claim.HasOneBatch()
}

// IsClaimOver is keys.Claim.Over for the batch's verdict, under the lock.
func (k *Keys) IsClaimOver(kb *Batch) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return kb.Verdict.Claim.Over()
}

// Refuses is keys.Table.Refuses for a batch whose ids are looked up, under the lock.
func (k *Keys) Refuses(kb *Batch) *keys.Refusal {
	k.mu.Lock()
	defer k.mu.Unlock()
	return kb.Table.Refuses(kb.Records)
}

// Copies returns the places of an id's stored records, if the ids are in memory. A shared store has only one for each id.
func (k *Keys) Copies(id keys.Key) []keys.Place {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.enforced.Copies(id)
}

// LikenessOf returns what a second look has found for record i.
func (kb *Batch) LikenessOf(i int) originals.Likeness {
	if kb.likenesses == nil {
		return originals.ByDigest
	}
	return kb.likenesses[i]
}

// NoteLikeness records how record i compares with its stored original. That holds for all later turns.
func (kb *Batch) NoteLikeness(i int, l originals.Likeness) {
	if l == originals.ByDigest {
		return
	}
	if kb.likenesses == nil {
		kb.likenesses = make([]originals.Likeness, len(kb.Records))
	}
	kb.likenesses[i] = l
}
