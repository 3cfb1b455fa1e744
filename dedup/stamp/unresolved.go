package stamp

// Unresolved returns how many open copies are not known to be stored. It looks at all copies.
func (t *Table) Unresolved() (n int) {
	for _, c := range t.oldest {
		if !c.gone && c.State != Stored {
			n++
		}
	}
	return n
}
