package restore

import (
	"slices"

	"github.com/oncegate/oncegate/internal/audit/idtext"
)

// Result counts the messages of the dead-letter topic.
type Result struct {
	Restored    int   // put back
	WithoutID   int   // those of them that have no id
	Replacing   int   // those of Restored whose originals Kafka has lost
	Known       int   // the topic or an earlier letter has their id
	Different   int   // those of Known that equal no message in the topic
	Undecided   int   // those of Different that a rule with the request's own identity has left out
	Overtaken   int   // those of Known that came after a letter which is put back for their record key, on a compacted topic
	Outdated    int   // the topic is compacted, and their record key may have a later message
	Orphaned    int   // conflicts are put back, and the topic lacks their original, or the two can't be compared
	Noted       int   // those of Orphaned whose header says that they differ from their original
	Harmless    int   // those of Orphaned that are not Noted, and whose original is below the start of the log
	TooOld      int   // they are older than the window, and the topic has neither their id nor their original
	Untraceable int   // their partition does not reach back to them, so an earlier run may have put them back
	Settled     int   // they were dismissed, or stored before
	OtherID     int   // those of Orphaned that were skipped under another identity, and whose original has not expired
	Misplaced   int   // they name a partition that the topic does not have
	Lost        int   // they stay out, and Kafka has lost their originals
	LostSince   int64 // the earliest Letter.Time of those

	Unselected int   // they have other ids, or are too early
	Foreign    int   // they belong to other topics, or Oncegate has not written them
	Deleted    int64 // Kafka has deleted them from the dead-letter topic; they may have belonged to any topic

	Shown    int      // the conflicts that Show has got
	Unshown  int      // the further ones that need a decision; see maxShown
	Closable int      // the open conflicts that the topic had already
	Apart    []string // if Show has got any: the parts that tell some repeats from their originals

	Unseen   []string // the parts of the rule's compare= that no message has
	NoLetter []string // those of the request's IDs that no selected letter has
	// Similar has the ids that the user may have meant by each of NoLetter.
	Similar map[string][]idtext.Spelling
	Unread  Unread

	putBack places // the conflicts among Restored
}

// letters returns how many letters were selected.
func (r *Result) letters() int {
	return r.Restored + r.Known + r.Outdated + r.Orphaned + r.TooOld + r.Untraceable + r.Misplaced + r.Lost + r.Settled
}

// IsUnsure reports whether a message that may be missing was not put back.
func (r *Result) IsUnsure() bool {
	return r.Outdated+r.Undecided+r.TooOld+r.Untraceable+r.Misplaced+r.Lost+len(r.NoLetter) > 0 || r.Orphaned > r.Harmless
}

func (r *Result) addLost(l *Letter) {
	if r.Lost == 0 || l.Time < r.LostSince {
		r.LostSince = l.Time
	}
	r.Lost++
}

func (r *Result) addRestored(req Request, l *Letter, m message) {
	r.Restored++
	if req.OnlyConflicts || l.IsFlagged {
		r.putBack[l.At] = true
	}
	if l.IsLost {
		r.Replacing++
	}
	if req.By != nil && !m.hasID() {
		r.WithoutID++
	}
}

// addLacking adds the ids that have no letter, and the letters that Kafka has deleted.
func (r *Result) addLacking(req Request, hasLetter map[string]bool) {
	if req.IDs != nil {
		r.NoLetter = slices.DeleteFunc(slices.Clone(req.IDs.Typed), func(id string) bool { return hasLetter[id] })
		r.Similar = make(map[string][]idtext.Spelling)
		for _, id := range r.NoLetter {
			r.Similar[id] = req.IDs.Similar(id)
		}
	}
	r.Deleted = req.Letters.Moved()
	for _, log := range req.Letters.Ranges {
		r.Deleted += log.LogStart
	}
}

// addLeftOut counts a letter that is not put back.
func (r *Result) addLeftOut(req Request, c *chooser, chosen Verdict, l *Letter, m message) {
	switch chosen {
	case overtaken:
		r.Overtaken++
		fallthrough
	case Again:
		r.Known++
		if c.differs(m) {
			r.Different++
			if identityOf(l.Rule) == req.By.Parts {
				r.Undecided++
			}
		}
	case undecided:
		r.Known++
		r.Different++
		r.Undecided++
	case settled:
		r.Settled++
	case Outdated:
		r.Outdated++
	case Untraceable:
		r.Untraceable++
	case tooOld:
		r.TooOld++
	case orphaned:
		r.Orphaned++
		if req.OnlyConflicts && req.hasOtherIdentity(l) && !req.isExpired(l) {
			r.OtherID++
		}
		if l.IsFlagged {
			r.Noted++
		} else if req.isExpired(l) {
			r.Harmless++
		}
	}
}
