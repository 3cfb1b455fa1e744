package idtable

import (
	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/originals"
)

// This file helps to compare a repeat with its "original", the stored record that has the same id.
//
// An id's entry in the store has the digests of the rule that has stored it. A batch under another rule can't use them, so it
// reads the original from Kafka. Only its own table, Batch.Known, learns the new digests. A shared store keeps its entry, since
// the other rule may still be running.

// storedCopy identifies an original by its fingerprint, and by the place that its id's entry names.
type storedCopy struct {
	fingerprint uint64
	partition   int32
	offset      int64
}

// MissingOriginals returns the originals that the caller must read from Kafka, since their entries have another rule's digests.
// Without them, a repeat can't be told from a conflict.
func (table *Table) MissingOriginals(b *Batch) []originals.Original {
	table.mu.Lock()
	defer table.mu.Unlock()
	return b.redigest()
}

// redigest makes the batch's repeats comparable. Where an id has another rule's digests, it gives the batch's table those of the
// original, if that was read from Kafka. It returns the originals that must still be looked for. The lock is held.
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

// NoteOriginals keeps what the search in Kafka has found: results[n] belongs to missing[n]. It also keeps those that were not
// found, or the batch would ask for them for ever.
func (b *Batch) NoteOriginals(missing, results []originals.Original) {
	if b.originals == nil {
		b.originals = make(map[storedCopy]originals.Original, len(missing))
	}
	for n, o := range missing {
		b.originals[storedCopy{o.Fingerprint, o.Partition, o.Offset}] = results[n]
	}
}

// IsClaimOver reports whether it is known what the verdict's slot holds. A batch that conflicts with ids pending there can then
// stop waiting for the log to show them. It locks, since another batch may end the claim.
func (table *Table) IsClaimOver(b *Batch) bool {
	table.mu.Lock()
	defer table.mu.Unlock()
	return b.Verdict.Claim.Over()
}

// ConflictsToReject returns the conflicts for which conflict=reject would refuse a batch, or nil. They must be known before
// replays are chosen, or one could be stored as a replay. Unlike a verdict, it claims nothing. The batch's ids must be looked up.
func (table *Table) ConflictsToReject(b *Batch) *ids.Refusal {
	table.mu.Lock()
	defer table.mu.Unlock()
	return b.Known.Refuses(b.Records)
}

// Copies returns the places of all stored records with an id, since a message may repeat any of them. It returns none with a
// shared store, which keeps only one place for each id.
func (table *Table) Copies(id ids.ID) []ids.Place {
	table.mu.Lock()
	defer table.mu.Unlock()
	return table.enforced.Copies(id)
}

// LikenessOf returns how record i compares with its original by their meaning. Different bytes may mean the same, so this
// overrules the digests. It returns originals.ByDigest if there was no such comparison.
func (b *Batch) LikenessOf(i int) originals.Likeness {
	if b.likenesses == nil {
		return originals.ByDigest
	}
	return b.likenesses[i]
}

// NoteLikeness records how record i compares with its original by their meaning, so that later turns need not read that again.
func (b *Batch) NoteLikeness(i int, l originals.Likeness) {
	if l == originals.ByDigest { // the default needs no entry
		return
	}
	if b.likenesses == nil {
		b.likenesses = make([]originals.Likeness, len(b.Records))
	}
	b.likenesses[i] = l
}
