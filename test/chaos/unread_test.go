package chaos

// unread returns how many successes each lane has not read, and begins a new count.
func (w *world) unread(lanes []*run) map[string]int64 {
	arrived, all := w.arrived.Take(), make(map[string]int64)
	for _, l := range lanes {
		all[l.name] = arrived[l.name] - l.acked.Load()
	}
	return all
}

// keepsPromise is like ok. But without a producer id, it allows one duplicate for each unread success.
func (v verdict) keepsPromise() bool {
	r := v.through
	return v.ok() || !idempotent(v.mode) && onlyDuplicated(r) && r.Sent > 0 && r.Acked == r.Sent && r.TooMany() <= v.unread
}
