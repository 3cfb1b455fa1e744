package dedup

// View is what a table knows of one producer on one partition. It is meant for display.
type View struct {
	Key
	Stored  int    // the newest batches that are known to be stored, MaxInFlight at most
	Waiting int    // batches that wait for the producer's first one to be answered
	Used    uint32 // when it was last touched, on the caller's clock
}

// Look calls f for at most limit windows. It reports whether there are more.
func (t *Table) Look(limit int, f func(View)) (more bool) {
	for key, w := range t.windows {
		limit--
		if limit < 0 {
			return true
		}
		v := View{Key: key, Stored: int(w.n), Used: w.used}
		if w.start != nil {
			v.Waiting = len(w.start.waiting)
		}
		f(v)
	}
	return false
}
