// Package firstwrite remembers what this process has written into slots whose outcome is not known yet. It is a pure
// core.
//
// A shared store tells a retry only where its own ids are pending, and compaction may remove records from a slot.
// But the process that has claimed a slot knows all its ids. That saves reads of the log, and answers what the log
// no longer shows. Forgetting a write is safe: the log alone decides then.
package firstwrite

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
)

// Table holds the writes. The zero value is empty. It is not safe for concurrent use.
type Table struct {
	current, older map[claimName]write // older is forgotten when current is full
	weight         int                 // of the writes in current
}

// claimName names a claim. With a shared store, each batch has its own ids.Claim for it.
type claimName struct {
	slot ids.Slot
	at   int64
}

type write struct {
	claimed    []ids.Record // all records whose ids are pending in the slot; nil if they were not noted
	hasOnlyIDs bool         // no record without an id was written with them
	sureSize   int          // the number of records in a write whose success would have been proof; 0 for none
	isQuiet    bool         // no write that is on its way can fill the slot
}

// maxWeight limits a Table's memory to about 10 MiB.
const maxWeight = 100_000

// weight returns the memory of a write, counted in records.
func (w write) weight() int { return 8 + len(w.claimed) }

func (t *Table) get(c *ids.Claim) write {
	name := claimName{c.Slot, c.At}
	if w, ok := t.current[name]; ok {
		return w
	}
	return t.older[name]
}

func (t *Table) put(c *ids.Claim, w write) {
	t.Forget(c)
	if t.current == nil || t.weight >= maxWeight {
		t.current, t.older, t.weight = make(map[claimName]write), t.current, 0
	}
	t.current[claimName{c.Slot, c.At}] = w
	t.weight += w.weight()
}

// Forget removes the write for a claim.
func (t *Table) Forget(c *ids.Claim) {
	name := claimName{c.Slot, c.At}
	if w, ok := t.current[name]; ok {
		t.weight -= w.weight()
	}
	delete(t.current, name)
	delete(t.older, name)
}

// Sending records the verdict of the batch that has claimed the slot, before it is written.
func (t *Table) Sending(v *ids.Verdict) {
	w := t.get(v.Claim)
	w.claimed = v.Claim.Records()
	w.hasOnlyIDs = len(v.Write) == len(w.claimed)
	t.put(v.Claim, w)
}

// InDoubt records that nobody knows whether the write for a verdict is stored.
func (t *Table) InDoubt(v *ids.Verdict) {
	if !v.Sure {
		return
	}
	w := t.get(v.Claim)
	w.sureSize = max(w.sureSize, len(v.Write)) // the first write may also have had records without an id
	t.put(v.Claim, w)
}

// SetQuiet records whether c's slot is safe from writes that are on their way. It is once the only write has got its
// response, or once the slot is full.
func (t *Table) SetQuiet(c *ids.Claim, isQuiet bool) {
	w := t.get(c)
	if w.isQuiet != isQuiet {
		w.isQuiet = isQuiet
		t.put(c, w)
	}
}

// IsQuiet returns what SetQuiet has recorded, or false.
func (t *Table) IsQuiet(c *ids.Claim) bool { return t.get(c).isQuiet }

// IsRepeatedBy reports whether a verdict writes the same ids as the slot's first write. The broker's success then proves as
// much as it would have for that write.
func (t *Table) IsRepeatedBy(v *ids.Verdict) bool {
	w := t.get(v.Claim)
	hasSameSize := len(v.Write) == len(w.claimed) && len(v.Write) == len(v.Claim.Records())
	return w.hasOnlyIDs && hasSameSize && len(t.Others(v.Claim)) == 0
}

// Others returns the records whose ids were claimed for the same slot as c's, but are not among them.
func (t *Table) Others(c *ids.Claim) []ids.Record {
	own := make(map[ids.ID]bool)
	for _, r := range c.Records() {
		own[r.ID] = true
	}
	return slices.DeleteFunc(slices.Clone(t.get(c).claimed), func(r ids.Record) bool { return own[r.ID] })
}

// ProvesAllStored reports whether a batch of size records in c's slot shows that all of c's records were stored.
//
// A compacted batch keeps its range of sequence numbers. That range is all that a broker compares before it
// acknowledges a copy. So where a success would have proved what the slot holds, the range in the log proves it, too.
func (t *Table) ProvesAllStored(c *ids.Claim, size int) bool {
	return size > 0 && size == t.get(c).sureSize
}
