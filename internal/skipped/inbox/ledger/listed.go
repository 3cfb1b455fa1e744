package ledger

import (
	"cmp"
	"slices"
)

// A tally lists only the newest open conflicts, and is some seconds old. So an id that it does not list may have one all the same.

// MaxListed limits Tally.Listed.
const MaxListed = 50

// Listed is the last letter of an open conflict. It goes into the shared store, so it has nothing of the message.
type Listed struct {
	Place
	Time  int64  `json:"time"`
	Topic string `json:"topic"`
}

// NewestFirst is the order of Tally.Listed.
func NewestFirst(a, b Listed) int {
	return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(b.Partition, a.Partition), cmp.Compare(b.Offset, a.Offset))
}

func (t *Tally) list(one Listed) {
	if at, _ := slices.BinarySearchFunc(t.Listed, one, NewestFirst); at < MaxListed {
		t.Listed = slices.Insert(t.Listed[:min(len(t.Listed), MaxListed-1)], at, one)
	}
}

// Search is what a search for one id has met, in all dead-letter topics of its rule.
type Search struct {
	IsListed    bool // a listed letter has the id
	IsOutdated  bool // a count is too old, or of another log
	HasUnlisted bool // more conflicts are open than listed
	HasUnread   bool // a listed letter, or what was written since the count, could not be read
	HasNews     bool // a letter or a decision with the id was written since the count
}

// Answer says whether a conflict with an id is open, or why nobody can tell.
type Answer string

// The values of Answer.
const (
	Waits      Answer = "waits"
	NoneWaits  Answer = "none waits"
	Outdated   Answer = "the count of open conflicts is not current"
	Unlisted   Answer = "more conflicts are open than Oncegate lists"
	Unread     Answer = "some dead letters could not be read"
	NotCounted Answer = "a dead letter or a decision with this id has just been written, and is not counted yet"
)

// Answer gives the all-clear only if nothing was left out. An outdated count is enough to keep an alarm up.
func (s Search) Answer() Answer {
	switch {
	case s.IsListed:
		return Waits
	case s.HasNews:
		return NotCounted
	case s.IsOutdated:
		return Outdated
	case s.HasUnlisted:
		return Unlisted
	case s.HasUnread:
		return Unread
	}
	return NoneWaits
}
