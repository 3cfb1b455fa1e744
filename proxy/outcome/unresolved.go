package outcome

// Unresolved returns how many open copies are not known to be stored.
func (r *Receipts) Unresolved() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.table.Unresolved()
}
