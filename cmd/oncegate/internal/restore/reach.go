package restore

import (
	"context"
	"math"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
)

// This file decides how much of the topic is read. Each partition is read to its end, since a copy that was put back can lie in
// any of them, and keeps its old timestamp. Reading starts at the originals, or one window before the earliest time of the
// letters, or of the messages with the id of a missing one, whichever comes first. If that leaves a doubt, it goes on with the rest.
// For a final request, each missing conflict is such a doubt.

// Need is what some letters ask of their topic.
type Need struct {
	letters   int
	earliest  int64           // of their times
	originals map[int32]int64 // the lowest offset that they name, by partition
}

// Add adds a letter. A copy that was put back keeps the message's own timestamp, so that counts too.
func (n *Need) Add(l *Letter) {
	n.add(min(l.Time, l.Timestamp), place{l.FirstPartition, l.FirstOffset})
}

func (n *Need) add(sent int64, original place) {
	if n.letters == 0 {
		n.earliest, n.originals = sent, make(map[int32]int64)
	}
	n.letters++
	n.earliest = min(n.earliest, sent)
	if lowest, isKnown := n.originals[original.partition]; original.offset >= 0 && (!isKnown || original.offset < lowest) {
		n.originals[original.partition] = original.offset
	}
}

// Offsets returns about how much of the topic a search for conflicts reads at first.
func (n *Need) Offsets(ctx context.Context, req Request) (int64, error) {
	part, err := req.Topic.Since(ctx, req.windowBefore(n.earliest))
	if err != nil {
		return 0, err
	}
	n.addOriginals(part)
	return part.Total(), nil
}

// addOriginals extends a part of the topic back to the originals.
func (n *Need) addOriginals(part *audit.Topic) {
	for i, r := range part.Ranges {
		if lowest, isNamed := n.originals[r.Partition]; isNamed {
			part.Ranges[i].Start = max(min(r.Start, lowest), r.LogStart)
		}
	}
}

// Times before and after all messages.
const (
	wholeTopic = 0
	never      = math.MaxInt64
)

// Unread is the start of a topic that only a final request would have read. It is zero unless a conflict seems to be missing.
type Unread struct {
	Offsets int64
	Before  int64 // all their timestamps are lower
}

// firstFrom returns the time from which the topic is read at first.
func (tr *topicReader) firstFrom(c *chooser) int64 {
	switch {
	case tr.need.letters == 0:
		return never
	case c.compacted, !tr.OnlyConflicts && !tr.OnlyOtherIdentity: // a last value, or a copy under another id, can be of any age
		return wholeTopic
	}
	return tr.windowBefore(min(tr.need.earliest, tr.Now.UnixMilli()))
}

// nextFrom returns an earlier time than from if what was read leaves a doubt.
func (tr *topicReader) nextFrom(ctx context.Context, c *chooser, from int64, isUndated bool) (int64, error) {
	mayOverrule := slices.ContainsFunc(tr.decided, func(id [2]uint64) bool { return !c.isStored[id] })
	switch {
	case tr.need.letters == 0, from == wholeTopic, c.hasAll() && tr.onStored == nil:
		return from, nil
	case tr.IsFinal && c.lacksConflicts():
		// An id can be used again after its window. So an equal message can be of any age, and no letter need lead to it.
		return wholeTopic, nil
	case isUndated, mayOverrule, tr.hasBlind, c.lacksOriginals(), !tr.OnlyConflicts:
		return wholeTopic, nil
	}
	earliest, err := tr.earliestUnflagged(ctx, c, from)
	return tr.windowBefore(min(earliest, c.earliestRival())), err
}

// earliestUnflagged looks for unflagged letters from before a time that equal a missing conflict, and returns their lowest timestamp.
// One may have been put back without a decision. It looks only once.
func (tr *topicReader) earliestUnflagged(ctx context.Context, c *chooser, before int64) (earliest int64, err error) {
	earliest = never
	if tr.hasSearched || !c.lacksConflicts() || tr.letters.index.of(tr.Topic.Name).earliest >= before {
		return earliest, nil
	}
	tr.hasSearched = true
	err = tr.letters.progress.eachBatch(ctx, tr.allLetters(), func(b *audit.Batch) error {
		var letters []Letter
		for i := range b.Entries {
			if l, ok := deadletter.Unwrap(b.Entries[i].Record()); ok && l.Topic == tr.Topic.Name && !l.IsFlagged && l.Timestamp < before {
				letters = append(letters, Letter{Letter: l})
			}
		}
		read, err := tr.digests.read(ctx, recordsOf(letters))
		for _, m := range read {
			if isStored, isExpected := c.hasCompared[m.compared]; isExpected && !isStored {
				earliest = min(earliest, m.timestamp)
			}
		}
		return err
	})
	return earliest, err
}

func (req Request) windowBefore(millis int64) int64 {
	margin := max(req.Window.Milliseconds(), clockSkew)
	return max(millis, margin) - margin
}

// partFrom returns all of the topic that is needed from a time on. That includes what was read so far.
func (tr *topicReader) partFrom(ctx context.Context, from int64) (part *audit.Topic, err error) {
	part = tr.reach.Part(slices.Clone(tr.reach.Ranges))
	if from != never {
		if part, err = tr.Topic.Since(ctx, from); err != nil {
			return nil, err
		}
	}
	for i, r := range part.Ranges {
		start := min(r.Start, tr.reach.Ranges[i].Start)
		if from != never { // one more shows whether the partition's messages have timestamps at all
			start = min(start, r.Start-1)
		}
		if tr.onStored != nil {
			start = min(start, tr.Topic.Ranges[i].Start)
		}
		part.Ranges[i].Start = max(start, r.LogStart)
	}
	tr.need.addOriginals(part)
	return part, nil
}
