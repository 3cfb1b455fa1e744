package chaos

// unread returns how many successes each lane has not read, and begins a new count.
func (w *world) unread(lanes []*run) map[string]int64 {
	arrived, all := w.arrived.Take(), make(map[string]int64)
	for _, l := range lanes {
		all[l.name] = arrived[l.name] - l.acked.Load()
	}
	return all
}

// notPromised reports whether a cell has duplicates that the promise allows, and no other fault.
func (v verdict) notPromised(c cell) bool {
	return !v.ok() && (v.keepsPromise() || beyond(c, v.mode) != "" && onlyDuplicated(v.through))
}

// keepsPromise is like ok. But without a producer id, it allows one duplicate for each unread success.
func (v verdict) keepsPromise() bool {
	r := v.through
	return v.ok() || !idempotent(v.mode) && onlyDuplicated(r) && r.Sent > 0 && r.Acked == r.Sent && r.TooMany() <= v.unread
}
