package refill

// NoBookmark is the offset of a partition that was never read.
const NoBookmark = -1

// Bookmark says: the ids of all records before its offset are in the store.
type Bookmark struct {
	Offset   int64
	FirstEnd int64 // where the log ended when it was begun; the records before that are early
	Begun    int64 // that time, in nanoseconds. So a bookmark that was lost and begun again is another one
	Lack     Lack
	IsAgain  bool // it has replaced one that had finished its first reading
}

// BegunAt returns Begun in milliseconds.
func (b Bookmark) BegunAt() int64 { return b.Begun / 1e6 }

// IsFirstReading reports whether the store may lack most of the next ids.
func (b Bookmark) IsFirstReading() bool { return b.Offset < b.FirstEnd && !b.IsAgain }

// MustBegin reports whether a partition has to be read from the start of its window. end must be newer than the bookmark.
// It lies before that only if the log was truncated, so that the same offsets will get other records.
func MustBegin(bookmark, end int64) bool { return bookmark == NoBookmark || bookmark > end }

// Start says where the reading of a partition begins.
type Start struct {
	Offset      int64 // −1 if the partition keeps its bookmark
	End         int64 // of the log
	IsTruncated bool  // its bookmark lay beyond End. If it does so only now, another reader has moved it
	Lack        Lack
	// Undamaged is where the bookmark was when the roster last showed no damage, or 0. A party is on the roster before it writes.
	Undamaged int64
}

// Replaces reports whether a bookmark without damage is set to the start.
func (s Start) Replaces(bookmark int64) bool {
	return s.Offset >= 0 && (bookmark == NoBookmark || s.IsTruncated && bookmark > s.End)
}

// lateOutcomes is about the most ids whose outcomes an Oncegate has yet to send to the store. It writes these without a look at
// their entries. So a shorter window may have replaced those of the last early records, too.
const lateOutcomes = 32 << 10

// Begin returns what becomes of a bookmark. due is the damage for which it must be read again, and now is in nanoseconds.
func (s Start) Begin(old Bookmark, due Damage, now int64) Bookmark {
	b := Bookmark{Offset: s.Offset, FirstEnd: s.End, Begun: now, Lack: s.Lack, IsAgain: old.Offset != NoBookmark && !old.IsFirstReading()}
	switch {
	case s.Replaces(old.Offset):
	case s.Offset < 0, due == NoDamage:
		return old
	case due == SinceBegun:
		b.Offset, b.Lack = min(old.Offset, max(s.Offset, s.Undamaged, old.FirstEnd-lateOutcomes)), old.Lack
	default:
		b.Lack = b.Lack.With(old.Lack)
	}
	return b
}

// Shortfall is a log that has ended before its bookmark. Either Kafka has lost records, or the broker no longer leads, and does
// not know that yet.
type Shortfall struct {
	Leader   string
	Bookmark int64
	At       int64
}

// Judge takes a later look at the log. New records may have made up for the lost ones by then, so only another leader with a
// long enough log refutes the loss.
func (s Shortfall) Judge(leader string, end, now int64) (isDecided, isLoss bool) {
	const timeToLearn = 2000
	isLoss = leader == s.Leader || end < s.Bookmark
	return !isLoss || now-s.At >= timeToLearn, isLoss
}
