package refill

// MaxStall is how long the first write after a pause waits for a look that makes no progress.
const MaxStall = 3000

// FirstLook makes the first writes to an idle topic wait for one look at its logs. The last look may be half a minute ago,
// and a record may have gone past Oncegate since, as one that was put back does. Unlike with a Gap, nothing is known to be
// missing. So writes don't outwait an election. The zero value holds nothing.
type FirstLook struct {
	isPaused, isDue bool
	dueAt, movedAt  int64
	unread          int64
}

// BeginRound reports whether a round that begins now is the look. One that began before the write is not.
func (l *FirstLook) BeginRound(isIdle bool) bool {
	l.isPaused = isIdle
	return l.isDue
}

// NoteWrite reports whether a write ends a pause. That lasts until the next round, even if the last one has found records: it
// may still be reading them.
func (l *FirstLook) NoteWrite(now int64) (endsPause bool) {
	if !l.isPaused {
		return false
	}
	*l = FirstLook{isDue: true, dueAt: now, movedAt: now}
	return true
}

// End records that the look is over, whatever it has found.
func (l *FirstLook) End() { l.isDue = false }

// Holds reports whether writes wait. unread has the number of records that are left to read in each partition.
func (l *FirstLook) Holds(t Terms, unread []int64, now int64) bool {
	if !l.isDue || t.Observes || now >= min(l.movedAt+MaxStall, l.dueAt+MaxWait) {
		return false
	}
	var sum int64
	for _, n := range unread {
		sum += n
	}
	if sum != l.unread {
		l.unread, l.movedAt = sum, now
	}
	return true
}
