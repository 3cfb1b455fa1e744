package idtable

import (
	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/originals"
)

// An id's entry has the digests of the rule that has stored it. A batch under another rule needs the original itself. Only
// its table learns the result. A shared store keeps its entry, since the other rule may still be running.

// storedCopy names an original as its entry does.
type storedCopy struct {
	fingerprint uint64
	partition   int32
	offset      int64
}

// MissingOriginals returns the originals that must be looked for before a batch's repeats can be compared.
func (table *Table) MissingOriginals(b *Batch) []originals.Original {
	table.mu.Lock()
	defer table.mu.Unlock()
	return b.redigest()
}

// redigest gives the table the originals that were found, and returns those that nobody has looked for. The lock is held.
func (b *Batch) redigest() (missing []originals.Original) {
	b.Known.Redigest(b.Records, func(r *ids.Record, entry ids.Place) (uint16, ids.LongSum, bool) {
		o, wasSought := b.originals[storedCopy{r.Fingerprint, entry.Partition, entry.Offset}]
		if !wasSought {
			missing = append(missing, originals.Original{Fingerprint: r.Fingerprint, Place: entry})
		}
		return o.Sum, o.LongSum, o.IsFound
	})
	return missing
}

// NoteOriginals records the result for each missing original, found or not. None is asked for again.
func (b *Batch) NoteOriginals(missing, results []originals.Original) {
	if b.originals == nil {
		b.originals = make(map[storedCopy]originals.Original, len(missing))
	}
	for n, o := range missing {
		b.originals[storedCopy{o.Fingerprint, o.Partition, o.Offset}] = results[n]
	}
}

// IsClaimOver is ids.Claim.Over for the batch's verdict, under the lock.
func (table *Table) IsClaimOver(b *Batch) bool {
	table.mu.Lock()
	defer table.mu.Unlock()
	return b.Verdict.Claim.Over()
}

// Refuses is ids.Table.Refuses for a batch whose ids are looked up, under the lock.
func (table *Table) Refuses(b *Batch) *ids.Refusal {
	table.mu.Lock()
	defer table.mu.Unlock()
	return b.Known.Refuses(b.Records)
}

// Copies returns the places of an id's stored records, if the ids are in memory. A shared store has only one for each id.
func (table *Table) Copies(id ids.ID) []ids.Place {
	table.mu.Lock()
	defer table.mu.Unlock()
	return table.enforced.Copies(id)
}

// LikenessOf returns what a second look has found for record i.
func (b *Batch) LikenessOf(i int) originals.Likeness {
	if b.likenesses == nil {
		return originals.ByDigest
	}
	return b.likenesses[i]
}

// NoteLikeness records how record i compares with its stored original. That holds for all later turns.
func (b *Batch) NoteLikeness(i int, l originals.Likeness) {
	if l == originals.ByDigest {
		return
	}
	if b.likenesses == nil {
		b.likenesses = make([]originals.Likeness, len(b.Records))
	}
	b.likenesses[i] = l
}
