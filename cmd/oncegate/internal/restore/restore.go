// Package restore puts messages from a dead-letter topic back into their own topic.
//
// The dead letters include true repeats, and copies of messages that are stored. Only an id can tell these from
// the messages that a wrong rule has left out. So the topic is searched for the letters' ids first.
//
// If the rule is right, but a sender has given two messages the same id, the parts that the rule compares tell them apart.
// The id and these parts together then serve as the id.
package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
)

// Job says what is put back.
type Job struct {
	Letters, Topic *audit.Topic
	// By says what makes a message unique. If it is nil, every letter of the topic is put back.
	By *records.Identity
	// Rule is the identity of the topic's rule, if that is known and has compare=.
	Rule *records.Identity
	// Inbox is the same rule, for decisions.
	Inbox *inbox.Rule
	// Window is that of the topic's rule. A letter is old if it was written more than a window before Now.
	Window time.Duration
	Now    time.Time
	// IDs selects the letters with some ids. It may be nil. Whoever names a letter wants it, even if it is old.
	IDs *idtext.Set
	// Since selects the letters from this time on. It may be zero.
	Since time.Time
	// OnlyOtherIdentity selects the letters that were skipped under another identity than By.
	OnlyOtherIdentity bool
	// LastValueCounts is set if the topic's rule has precaution=on. Then no letter may replace a newer value of its record
	// key, as on a compacted topic.
	LastValueCounts bool
	// OnlyConflicts puts back the letters that differ from their originals under Rule, and no others. By must be Rule.
	OnlyConflicts bool
	// IsFinal is set if the job puts back what the topic lacks, or closes what it has. A conflict then counts as missing only
	// after the whole topic was read.
	IsFinal bool
	// OnRepeats is called before anything is written, if By would put back letters that the rule takes for equal to another
	// message. It may be nil.
	OnRepeats func(count int)
	// Show is called at the end for each conflict that waits for a decision. It needs OnlyConflicts, and may be nil.
	Show func(*Conflict) error
	// BeforeShow is called before the first call of Show. It may be nil.
	BeforeShow func(Overview)
	// OnChosen is called for each letter that is to be put back. It may be nil.
	OnChosen func(*Letter) error
	// OnTooOld is called for each letter that may be missing, but is too old to tell. It may be nil.
	OnTooOld func(*Letter) error
	// OnStored is called for each message that is read from the topic, also if it is not committed. It may be nil.
	// If it is set, at least the ranges of Topic are read. Otherwise the job reads only what its letters need.
	OnStored func(*audit.Entry, idtext.Match) error
	// Index is that of Letters. It may be nil.
	Index *Index
	// Progress is called before each pass over a part of a topic. It returns a function that gets each batch. It may be nil.
	Progress func(*audit.Topic) func(*audit.Batch)
	// Send writes messages to the topic, in their order.
	Send func([]deadletter.Message) error
	// SendDecisions writes to the dead-letter topic. It is nil in a dry run.
	SendDecisions func([]deadletter.Message) error

	allLetters    *audit.Topic                 // Letters from its start, but no newer than Topic
	beforeLetters passed                       // what the dead-letter topic has before the ranges of Letters
	selects       func(*Letter) bool           // a further choice of letters, before they are compared; may be nil
	named         []Span                       // by a person; nil unless Decide has some
	box           *inbox.Box                   // nil until decisions are read
	putBack       places                       // the conflicts that Run has put back
	rules         map[string]*records.Identity // by Letter.Rule; nil for one that can't be read
	losses        *Losses                      // nil without By
	seen          identity.PartSet             // the parts of Rule.Compare that a message has

	// The survey sets these.
	need          need
	reach         *audit.Topic       // what was read of Topic
	unread        Unread             // see Job.Unread
	study         *study             // may be nil
	isPlainRepeat func(*Letter) bool // see message.isPlain; may be nil
}

// sendBytes is about how much is written at once.
const sendBytes = 4 << 20

// Run does the job. After an error, the result says how much was done.
func (j *Job) Run(ctx context.Context) (Result, error) {
	c := j.newChooser()
	if j.By != nil {
		if err := j.survey(ctx, c); err != nil {
			return Result{}, err
		}
	}
	if j.By != nil && !j.OnlyConflicts && j.OnRepeats != nil {
		if err := j.warnOfRepeats(ctx, c.clone()); err != nil {
			return Result{}, err
		}
	}
	var done, current Result
	before, w := c.clone(), j.newWaiting()
	j.putBack = make(places)
	var pending []deadletter.Message
	size := 0
	flush := func() error {
		if err := j.Send(pending); err != nil {
			return fmt.Errorf("writing to %s: %w", j.Topic.Name, err)
		}
		done = current
		pending = pending[:0]
		size = 0
		return nil
	}
	hasLetter := make(map[string]bool)
	others, err := j.eachLetter(ctx, j.Letters, c, func(l *Letter, m message) error {
		hasLetter[l.ID.Typed] = true
		if j.OnlyConflicts {
			w.note(j, before, l, m)
		}
		if !j.hasPartition(l) && !c.isSettled(m) {
			current.Misplaced++
			return nil
		}
		if chosen := c.choose(m); chosen != restored {
			if l.IsLost && chosen.lacksOriginal() {
				current.addLost(l)
				return nil
			}
			j.countLeftOut(&current, c, chosen, l, m)
			if j.OnTooOld != nil && (chosen == tooOld || chosen == untraceable) {
				return j.OnTooOld(l)
			}
			return nil
		}
		if j.OnlyConflicts || l.MarkedConflict {
			j.putBack[l.At] = true
		}
		if j.OnChosen != nil {
			if err := j.OnChosen(l); err != nil {
				return err
			}
		}
		current.Restored++
		if l.IsLost {
			current.Replacing++
		}
		if j.By != nil && !m.hasID() {
			current.WithoutID++
		}
		pending = append(pending, deadletter.Message{Record: l.Record, Partition: l.Partition})
		size += pending[len(pending)-1].Size()
		if size < sendBytes {
			return nil
		}
		return flush()
	})
	current.Foreign, current.Unselected = others.foreign+j.beforeLetters.foreign, others.unselected+j.beforeLetters.unselected
	if err == nil {
		err = flush()
	}
	if err == nil && done.letters()+done.Unselected == 0 {
		err = j.explainNoLetters(ctx, current.Foreign)
	}
	if err == nil && j.OnlyConflicts && done.letters() > 0 {
		done.Unseen, err = j.UnseenParts()
	}
	if err == nil {
		done.Apart, err = j.show(ctx, before, w.shown)
		done.Shown, done.Unshown, done.Closable = len(w.conflicts), len(w.isListed)-len(w.conflicts), len(w.found)
	}
	if j.IDs != nil {
		done.NoLetter = slices.DeleteFunc(slices.Clone(j.IDs.Typed), func(id string) bool { return hasLetter[id] })
		done.Similar = make(map[string][]idtext.Spelling)
		for _, id := range done.NoLetter {
			done.Similar[id] = j.IDs.Similar(id)
		}
	}
	done.Deleted = j.Letters.Moved()
	for _, r := range j.Letters.Ranges {
		done.Deleted += r.LogStart
	}
	return done, err
}

func (j *Job) keepsLastValues() bool { return j.LastValueCounts || j.Topic.Compacted() }

func (j *Job) newChooser() *chooser {
	if j.Letters != nil {
		j.allLetters = j.Letters.FromStart()
	}
	c := newChooser(j.keepsLastValues(), j.By != nil && j.By.OnlyKeyOrContent() && !j.OnlyConflicts)
	if j.By != nil {
		j.losses = NewLosses(j.Topic, j.By.Registry)
	}
	c.onlyConflicts = j.OnlyConflicts
	c.originals = newOriginals(j.Topic.Compacted(), j.Window.Milliseconds())
	j.need, j.study, j.isPlainRepeat = newNeed(), nil, nil
	return c
}

// warnOfRepeats calls OnRepeats if c would put back repeats.
func (j *Job) warnOfRepeats(ctx context.Context, c *chooser) error {
	count := 0
	_, err := j.eachLetter(ctx, j.Letters, c, func(l *Letter, m message) error {
		isRepeat := !l.MarkedConflict // without the rule or the original, only the letter knows
		if m.isComparable() {
			isRepeat = c.hasCompared[m.compared] || isRepeat && j.isExpired(l)
		}
		if j.hasPartition(l) && c.choose(m) == restored && isRepeat && !l.IsLost {
			count++
		}
		return nil
	})
	if err == nil && count > 0 {
		j.OnRepeats(count)
	}
	return err
}

// hasPartition reports whether the topic has a letter's partition.
func (j *Job) hasPartition(l *Letter) bool {
	return l.Partition >= 0 && int(l.Partition) < len(j.Topic.Ranges)
}
