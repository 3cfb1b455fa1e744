package restore

import (
	"context"
	"math"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// This file decides how much of the topic is read. Each partition is read to its end, since a copy that was put back can lie in
// any of them, and keeps its old timestamp. Reading starts at the originals, or one window before the earliest time of the
// letters, or of the messages with the id of a missing one, whichever comes first. If that leaves a doubt, it goes on with the rest.
// For a final job, each missing conflict is such a doubt.

// need is what the expected letters ask of the topic.
type need struct {
	letters     int
	earliest    int64           // of their times
	originals   map[int32]int64 // the lowest offset that they name, by partition
	decided     [][2]uint64     // the ids of those that a decision calls stored
	hasBlind    bool            // the original of one can't be looked for
	hasSearched bool            // earliestUnmarked has searched the letters
}

func newNeed() need { return need{earliest: never, originals: make(map[int32]int64)} }

func (n *need) add(letter message, firstSent int64) {
	n.letters++
	n.earliest = min(n.earliest, firstSent, letter.timestamp)
	if lowest, isKnown := n.originals[letter.at.partition]; letter.at.offset >= 0 && (!isKnown || letter.at.offset < lowest) {
		n.originals[letter.at.partition] = letter.at.offset
	}
	if letter.decided == ledger.Stored {
		n.decided = append(n.decided, letter.id)
	}
	n.hasBlind = n.hasBlind || len(letter.ruleIDs) == 0
}

// Times before and after all messages.
const (
	wholeTopic = 0
	never      = math.MaxInt64
)

// Reach returns the parts of the topic that the job has read.
func (j *Job) Reach() []audit.Range { return j.reach.Ranges }

// Unread is the start of a topic that a job has passed over.
type Unread struct {
	Offsets int64
	Before  int64 // all their timestamps are lower
}

// Unread returns what a final job would have read besides. It is zero unless a conflict seems to be missing.
func (j *Job) Unread() Unread { return j.unread }

// readTopic tells c what the topic has.
func (j *Job) readTopic(ctx context.Context, c *chooser) error {
	j.reach = j.Topic.FromStart()
	for i, r := range j.reach.Ranges {
		j.reach.Ranges[i].Start = r.End
	}
	firsts := make(firstMessages)
	from := j.firstFrom(c)
	for {
		part, err := j.partFrom(ctx, from)
		if err != nil {
			return err
		}
		isUndated := false
		err = j.eachStored(ctx, part.Before(j.reach), c, j.study, func(e *audit.Entry) {
			firsts.see(place{e.Partition, e.Offset}, e.Timestamp)
			isUndated = isUndated || e.Timestamp < 0
		})
		if err != nil {
			return err
		}
		j.reach = part
		next, err := j.nextFrom(ctx, c, from, isUndated)
		if err != nil {
			return err
		}
		if next >= from {
			break
		}
		from = next
	}
	c.originals.noteRead(j.reach.Ranges, from, firsts)
	j.unread = Unread{}
	if c.lacksConflicts() {
		j.unread = Unread{Offsets: j.Topic.FromStart().Before(j.reach).Total(), Before: from}
	}
	return nil
}

// firstFrom returns the time from which the topic is read at first.
func (j *Job) firstFrom(c *chooser) int64 {
	switch {
	case j.need.letters == 0:
		return never
	case c.compacted, !j.OnlyConflicts && !j.OnlyOtherIdentity: // a last value, or a copy under another id, can be of any age
		return wholeTopic
	}
	return j.windowBefore(min(j.need.earliest, j.Now.UnixMilli()))
}

// nextFrom returns an earlier time than from if what was read leaves a doubt.
func (j *Job) nextFrom(ctx context.Context, c *chooser, from int64, isUndated bool) (int64, error) {
	mayOverrule := slices.ContainsFunc(j.need.decided, func(id [2]uint64) bool { return !c.isStored[id] })
	switch {
	case j.need.letters == 0, from == wholeTopic, c.hasAll() && j.OnStored == nil:
		return from, nil
	case j.IsFinal && c.lacksConflicts():
		// An id can be used again after its window. So an equal message can be of any age, and no letter need lead to it.
		return wholeTopic, nil
	case isUndated, mayOverrule, j.need.hasBlind, c.lacksOriginals(), !j.OnlyConflicts:
		return wholeTopic, nil
	}
	earliest, err := j.earliestUnmarked(ctx, c, from)
	return j.windowBefore(min(earliest, c.earliestRival())), err
}

// earliestUnmarked looks for unmarked letters from before a time that equal a missing conflict, and returns their lowest timestamp.
// One may have been put back without a decision. It looks only once.
func (j *Job) earliestUnmarked(ctx context.Context, c *chooser, before int64) (earliest int64, err error) {
	earliest = never
	if j.need.hasSearched || !c.lacksConflicts() || j.Index.of(j.Topic.Name).earliest >= before {
		return earliest, nil
	}
	j.need.hasSearched = true
	err = j.eachBatch(ctx, j.allLetters, func(b *audit.Batch) error {
		var letters []Letter
		for i := range b.Entries {
			if l, ok := deadletter.Unwrap(b.Entries[i].Record()); ok && l.Topic == j.Topic.Name && !l.MarkedConflict && l.Timestamp < before {
				letters = append(letters, Letter{Letter: l})
			}
		}
		read, err := j.read(ctx, recordsOf(letters))
		for _, m := range read {
			if isStored, isExpected := c.hasCompared[m.compared]; isExpected && !isStored {
				earliest = min(earliest, m.timestamp)
			}
		}
		return err
	})
	return earliest, err
}

func (j *Job) windowBefore(millis int64) int64 {
	margin := max(j.Window.Milliseconds(), clockSkew)
	return max(millis, margin) - margin
}

// partFrom returns all of the topic that is needed from a time on. That includes what was read so far.
func (j *Job) partFrom(ctx context.Context, from int64) (part *audit.Topic, err error) {
	part = j.reach.Part(slices.Clone(j.reach.Ranges))
	if from != never {
		if part, err = j.Topic.Since(ctx, from); err != nil {
			return nil, err
		}
	}
	for i, r := range part.Ranges {
		start := min(r.Start, j.reach.Ranges[i].Start)
		if from != never { // one more shows whether the partition's messages have timestamps at all
			start = min(start, r.Start-1)
		}
		if lowest, isNamed := j.need.originals[r.Partition]; isNamed {
			start = min(start, lowest)
		}
		if j.OnStored != nil {
			start = min(start, j.Topic.Ranges[i].Start)
		}
		part.Ranges[i].Start = max(start, r.LogStart)
	}
	return part, nil
}
