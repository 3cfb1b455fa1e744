package pace

// Looks says when to ask the store again about something that seldom changes. The pauses double up to IdlePause, and begin anew
// when the store may have lost data. The zero value is due.
type Looks struct {
	epoch       uint64
	first, last int64
}

// IsDue reports whether it is time for a look. A short window gets short pauses.
func (l Looks) IsDue(epoch uint64, window, now int64) bool {
	return epoch != l.epoch || now-l.last >= min(l.last-l.first, window/32, IdlePause)
}

// Note records a look.
func (l *Looks) Note(epoch uint64, now int64) {
	if l.first == 0 || epoch != l.epoch {
		l.epoch, l.first = epoch, now
	}
	l.last = now
}
