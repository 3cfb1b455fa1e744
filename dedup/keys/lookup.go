package keys

// Lookup is what a table knows of a batch. To look keys up takes longer than to decide on them, so
// a caller that asks first need not pay twice. It is valid until the table or the batch changes.
type Lookup struct {
	table   *Table
	batch   []Record
	refusal *Refusal
	unknown bool // none of the keys is stored
}

// LookUp looks for the keys of a batch. It changes nothing.
func (t *Table) LookUp(batch []Record) Lookup {
	return Lookup{t, batch, t.Refuses(batch), !t.Knows(batch)}
}

// Knows reports whether some of the records are stored already, or conflict.
func (l Lookup) Knows() bool { return !l.unknown || l.refusal != nil }

// Submit is Table.Submit.
func (l Lookup) Submit(fresh Slot) Verdict {
	if l.refusal != nil {
		return Verdict{Refusal: l.refusal}
	}
	return l.table.submit(l.batch, fresh, l.unknown)
}

// Borrow is Table.Borrow.
func (l Lookup) Borrow(own Slot, link uint64, now int64) (Verdict, Lack) {
	if l.refusal != nil {
		return Verdict{Refusal: l.refusal}, LacksNothing
	}
	return l.table.borrow(l.batch, own, link, now, l.unknown)
}
