// Package ending decides what follows when a turn ends. In a turn, a batch writes some of its records into one slot; see
// dedup/turn. However it ends, two things must be right afterwards:
//
//   - The store counts the batch as a writer of the slot for exactly as long as a copy of it may lie there, or arrive. One
//     writer too few frees ids that may be stored. One too many keeps them pending, so that a corrected message is refused as
//     a conflict, or goes into the wrong partition.
//   - With dead-letter=, each record that is not surely stored gets a letter.
package ending

// Outcome says how a turn has ended.
type Outcome uint8

// The outcomes.
const (
	NotSent        Outcome = iota // nothing has left Oncegate
	GivenUp                       // the same, and the batch won't write its new ids later either: it is rejected, or split
	Refused                       // the broker has refused the only copy, which may come again
	RefusedForGood                // the same, but these records or this stamp will never be accepted
	InDoubt                       // no answer has shown that the slot has the batch, or that it never will
	Stored                        // the broker has acknowledged the write. It does not compare, so the slot may hold a rival
)

// Turn is what is known when a turn ends.
type Turn struct {
	Outcome  Outcome
	OwnsSlot bool // the batch has claimed the slot itself
}

// News is what the store must hear.
type News uint8

// The news.
const (
	MayBeStored       News = iota // the batch stays a writer of the slot
	SentNothing                   // it never was one
	WillSendNothing               // the same, and the ids that it has claimed are free unless somebody else writes them
	WasRefused                    // it is a writer no longer
	WasRefusedForGood             // the same, and the slot's ids are free unless it has other writers
)

// Ending is what follows from a turn.
type Ending struct {
	News News
	// Vouches is false if each record of the turn needs a letter. The caller then need not ask for rivals.
	Vouches bool
}

var newsOf = [...]News{
	NotSent:        SentNothing,
	GivenUp:        WillSendNothing,
	Refused:        WasRefused,
	RefusedForGood: WasRefusedForGood,
	InDoubt:        MayBeStored,
	Stored:         MayBeStored,
}

// Of returns what follows from a turn.
//
// Without a success for the write, a stored id says nothing: the slot may have freed it, and another batch stored it.
func Of(t Turn) Ending {
	return Ending{News: newsOf[t.Outcome], Vouches: t.Outcome == Stored && t.OwnsSlot}
}

// Record is a record that a turn has written.
type Record struct {
	IsStored bool // its id is stored. Otherwise the slot holds other ids, and a later turn may lose this one to a rival
	HasRival bool // another batch may have written its id into the slot
}

// NeedsLetter reports whether a record must be in the dead-letter topic before its client gets a success, unless a later
// turn stores it.
func (e Ending) NeedsLetter(r Record) bool { return !e.Vouches || !r.IsStored || r.HasRival }
