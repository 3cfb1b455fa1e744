package turn

import "slices"

// split gives the parts of a joined batch back if it would write a record without an id, and then need a further turn. If that
// turn were refused, a value without an id would be written again. And the next job would not know of a tombstone that was
// written before.
func (t *Turn) split() Step {
	j := t.job
	if len(j.Parts) == 1 || t.IsLast() || !t.facts.HasReserved() {
		return Step{}
	}
	if !slices.ContainsFunc(j.WithoutID, t.writes) || !slices.ContainsFunc(j.WithoutID, isValue) {
		return Step{}
	}
	t.GiveUp() // pending ids would make the next jobs take turns, too
	return Step{Kind: Split, Parts: max(1, min(t.completedParts(), len(j.Parts)-1))}
}

// completedParts returns how many parts end with the verdict's last record, or before it.
func (t *Turn) completedParts() (count int) {
	last, end := t.verdict.Write[len(t.verdict.Write)-1], 0
	for _, records := range t.job.Parts {
		end += int(records)
		if end <= last+1 {
			count++
		}
	}
	return count
}

// WritesValueWithoutID reports whether the verdict writes a record that has no id, and is no tombstone.
func (t *Turn) WritesValueWithoutID() bool {
	return slices.ContainsFunc(t.job.WithoutID, func(l Lacking) bool { return isValue(l) && t.writes(l) })
}

func (t *Turn) writes(l Lacking) bool {
	_, isWritten := slices.BinarySearch(t.verdict.Write, l.Index)
	return isWritten
}

func isValue(l Lacking) bool { return !l.IsTombstone }
