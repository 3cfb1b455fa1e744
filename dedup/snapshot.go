package dedup

// Snapshot is what is kept of an idle window: its newest batch. A broker's own snapshot keeps
// the same of each producer. Retries of older batches then go to the broker. A snapshot holds
// only facts that stay true however old it is.
type Snapshot struct {
	Key         Key
	Offset      int64 // base offset of the newest batch
	First, Last int32
	CRC         uint32
	Leader      uint32
	Epoch       int16
}

func (w *window) snapshot(key Key) Snapshot {
	i := int(w.n) - 1
	return Snapshot{
		Key: key, Offset: w.offset(i), First: w.firstOf(i), Last: w.lasts[i], CRC: w.crcs[i],
		Leader: w.leader, Epoch: w.epoch,
	}
}

func (w *window) restore(s Snapshot) {
	w.epoch, w.first, w.leader = s.Epoch, s.First, s.Leader
	w.setOffset(0, s.Offset)
	w.lasts[0], w.crcs[0], w.n = s.Last, s.CRC, 1
}

// maxRetryDelay is the longest time that clients usually wait before they retry a refused batch, in
// seconds.
const maxRetryDelay = 10

// maxRefused is how many idle windows with a refused first batch one call of Sweep keeps. Any client can
// make such windows, even without the right to write.
const maxRefused = 256

// Sweep removes windows that were last used before the given time. It passes their snapshots
// to Demote, and returns how many it removed. Each call looks at no more than limit windows,
// and at different ones each time.
//
// A window stays while its producer's first batch is in flight. After that batch was refused or
// held back, it stays until its client has had the time to send it again, unless there are
// hundreds of such windows. Losing any other window is harmless: its retries are then forwarded.
func (t *Table) Sweep(before uint32, limit int) int {
	swept, refused := 0, 0
	for key, w := range t.windows { // Go begins at a random window
		limit--
		if limit < 0 {
			break
		}
		if w.used >= before || w.start != nil && len(w.start.inFlight) > 0 {
			continue
		}
		if w.start != nil && w.used+maxRetryDelay >= before && refused < maxRefused {
			refused++
			continue
		}
		if w.n > 0 && t.opts.Demote != nil {
			t.opts.Demote(w.snapshot(key))
		}
		delete(t.windows, key)
		swept++
	}
	return swept
}
