package ids

// Lookup is what a table knows of a batch. Looking up ids is the slow part of a decision. With a Lookup, a
// caller can first call Knows and then Submit, and look them up only once. It is valid until the table or
// the batch changes.
type Lookup struct {
	table      *Table
	batch      []Record
	refusal    *Refusal
	noneStored bool // none of the ids is stored
}

// LookUp looks for the ids of a batch. It changes nothing.
func (t *Table) LookUp(batch []Record) Lookup {
	return Lookup{t, batch, t.Refuses(batch), !t.Knows(batch)}
}

// Knows reports whether some of the records are stored already, or conflict.
func (l Lookup) Knows() bool { return !l.noneStored || l.refusal != nil }

// Submit decides on the batch; see Table.Submit.
func (l Lookup) Submit(newSlot Slot) Verdict {
	if l.refusal != nil {
		return Verdict{Refusal: l.refusal}
	}
	return l.table.submit(l.batch, newSlot, l.noneStored)
}
