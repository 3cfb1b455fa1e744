package idtable

import (
	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/originals"
)

// This file helps to compare a repeat with its "original", the stored record that has the same id.
//
// An id's entry in the store has the digests of the rule that has stored it. A batch under another rule can't use them, so it
// reads the original from Kafka. Only the ids in Batch.Known get the new digests. A shared store keeps its entry, since
// the other rule may still be running.

// storedCopy identifies an original by its fingerprint, and by the place that its id's entry names.
type storedCopy struct {
	fingerprint uint64
	partition   int32
	offset      int64
}

// ApplyOriginals returns the originals that the caller must read from Kafka, since their entries have another rule's digests.
// Without them, a repeat can't be told from a conflict. It also changes b.Known, which gets the digests of those read so far.
func (table *Table) ApplyOriginals(b *Batch) []originals.Original {
	table.mu.Lock()
	defer table.mu.Unlock()
	return b.redigest()
}

// redigest replaces another rule's digests in b.Known with those of the originals read so far, so that repeats can be compared.
// It returns the originals that nobody has searched for yet, and not those that a search has missed. The lock is held.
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

// IsClaimOver reports whether it is known what the verdict's slot holds, so that its ids are no longer pending. A batch that
// conflicts with them asks this while it watches the log, where a write that Kafka has refused would never show.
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

// Copies returns the places of the stored records with an id. There can be several, as after a conflict was put back into the
// topic, and a message may repeat any of them. It returns none with a shared store, which keeps only one place for each id.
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
