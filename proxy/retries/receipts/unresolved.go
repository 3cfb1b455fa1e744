package receipts

// Unresolved returns how many open copies are not known to be stored.
func (r *Table) Unresolved() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.table.Unresolved()
}
