package turn

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/turn/ending"
)

// A dead letter is a copy of a record in another topic. With Rule.KeepsRepeats, a record with an id is acknowledged only if it is
// surely stored, or has a letter. With only Rule.KeepsConflicts, that holds for its content.
//
// A rival is a batch that writes into another batch's slot, because it has some of the same ids. Kafka stores whichever of the two
// comes first, and acknowledges both without comparing them. So a record is surely stored only if its batch owns the slot, and no
// rival has written there.
//
// Letters are written before the verdict's records. So neither a broker nor a receipt can answer the retry of a batch whose
// letters are missing. awaitsReadBack and awaitsSlot have the exceptions.

const unknownOffset = -1

// addRival comes before the write, so that the owner learns of its rival in time.
func (t *Turn) addRival() Step {
	if t.verdict.Claim == nil || !t.job.hasLetters() {
		return Step{}
	}
	t.ownsSlot = t.facts.OwnsSlot()
	if t.ownsSlot {
		return Step{}
	}
	return Step{Kind: AddRival}
}

func (t *Turn) isRival() bool { return t.verdict.Claim != nil && !t.ownsSlot }

func (t *Turn) lettersBeforeWrite() Step {
	j := t.job
	switch {
	case !j.hasLetters():
		return Step{}
	case j.Acks0: // after an error, such a client gets no next turn
		return t.dueLetters()
	case !t.awaitsReadBack():
	case j.keepsOnlyConflicts():
		// The conflicts with stored ids may have to be refused, so they can't wait for the write. If the slot has others, the
		// next verdict names them.
		t.isReadBack = true
	default:
		t.lettersFollow = true
	}
	if t.lettersFollow || t.awaitsSlot() {
		return Step{}
	}
	return t.dueLetters()
}

// awaitsReadBack reports whether a rival's slot must be read back before it is clear which of its records are conflicts. Its
// digests differ from the claim's, but it may mean the same. And if it reaches the broker first, it is the original. No receipt
// can answer its retry meanwhile: a further turn follows, or all its records have ids.
func (t *Turn) awaitsReadBack() bool {
	j := t.job
	return j.Compares && t.isRival() && (!t.IsLast() || len(j.WithoutID) == 0) && t.facts.Rivalry().HasOtherContent
}

// awaitsSlot reports whether a rival's letters wait for its next turn. Only the slot shows which of its records are conflicts,
// since a shared store has no digest of a pending id. Nobody can answer its retry meanwhile, since the turn is not the last.
func (t *Turn) awaitsSlot() bool { return t.job.Compares && t.isRival() && !t.verdict.Sure }

// dueLetters returns the step for the letters that the verdict still needs. From then on, they count as written.
func (t *Turn) dueLetters() Step {
	j, keepsLost := t.job, t.keepsLostRepeats()
	due := slices.DeleteFunc(t.unsureRecords(), func(r ids.Repeat) bool {
		isKept := r.Conflicts || j.KeepsRepeats || keepsLost && r.Original.Offset >= 0
		return !isKept || j.hasEnough(r) || j.lacksID(r.Index)
	})
	if len(due) == 0 {
		return Step{}
	}
	for _, r := range due {
		j.addLetter(r)
	}
	return Step{Kind: WriteLetters, Letters: due}
}

// unsureRecords returns the records that the verdict skips, and those that it writes as a rival, in their order.
func (t *Turn) unsureRecords() []ids.Repeat {
	j, v := t.job, t.verdict
	all := make([]ids.Repeat, 0, v.CountRepeats())
	for r := range v.Repeats() {
		r.Conflicts = r.Conflicts || j.KeepsConflicts && j.Records[r.Index].IsUncompared(r.Original)
		all = append(all, r)
	}
	if !t.isRival() {
		return all
	}
	claimed := make(map[ids.ID]ids.Place)
	for _, r := range v.Claim.Records() {
		claimed[r.ID] = r.At(v.Claim.Slot.Partition, unknownOffset)
	}
	all = slices.Grow(all, len(v.Write))
	for _, i := range v.Write {
		first := claimed[j.Records[i].ID]
		all = append(all, ids.Repeat{Index: i, Original: first, Conflicts: !t.isReadBack && j.Records[i].Differs(first)})
	}
	slices.SortFunc(all, func(a, b ids.Repeat) int { return a.Index - b.Index })
	return all
}

// keepsLostRepeats reports whether a rule that keeps only conflicts must keep the verdict's repeats, too, since Kafka may have
// lost their originals. They are not stored again, as a consumer may have read those. oncegate restore finds out which are missing.
//
// With acks=0, a letter that fails would lose the batch's new messages.
func (t *Turn) keepsLostRepeats() bool {
	j := t.job
	return t.skipsAny() && j.keepsOnlyConflicts() && !j.Rejects && !j.Acks0 && t.facts.MayHaveLost()
}

// hasEnough reports whether a record needs no further letter. One that turns out to be a conflict gets a second.
func (j *Job) hasEnough(r ids.Repeat) bool {
	if r.Conflicts {
		return j.flagged[r.Index]
	}
	return j.safe != nil && j.safe[r.Index]
}

func (j *Job) addLetter(r ids.Repeat) {
	j.setSafe(r.Index)
	if !r.Conflicts {
		return
	}
	if j.flagged == nil {
		j.flagged = make(map[int]bool)
	}
	j.flagged[r.Index] = true
}

func (j *Job) setSafe(i int) {
	if j.safe == nil {
		j.safe = make([]bool, len(j.Records))
	}
	j.safe[i] = true
}

// askAboutRivals comes after the write, since only then can no further rival be first.
func (t *Turn) askAboutRivals() Step {
	needsAnswer := t.mayNeedRivalLetters() || !t.IsComplete() && t.ending().Vouches
	if !needsAnswer || t.KnowsRivals() {
		return Step{}
	}
	return Step{Kind: AskAboutRivals}
}

// SetRivals takes the store's answer. It reports for an id whether the slot may hold a rival's record.
func (t *Turn) SetRivals(hasRival func(ids.ID) bool) { t.hasRival = hasRival }

// KnowsRivals reports whether SetRivals was called since the last write.
func (t *Turn) KnowsRivals() bool { return t.hasRival != nil }

// HasRival reports whether a rival may have written the verdict's first record. KnowsRivals must be true.
func (t *Turn) HasRival() bool { return t.hasRival(t.job.Records[t.verdict.Write[0]].ID) }

// mayNeedRivalLetters reports whether the job's last records are in its own slot, and need letters if a rival was there.
func (t *Turn) mayNeedRivalLetters() bool {
	return t.isFilled && t.ownsSlot && t.job.KeepsRepeats && len(t.verdict.Claim.Records()) > 0
}

func (t *Turn) lettersAfterWrite() Step {
	if t.isFilled && t.lettersFollow {
		return t.dueLetters()
	}
	if !t.mayNeedRivalLetters() {
		return Step{}
	}
	j := t.job
	var due []ids.Repeat
	for _, i := range t.verdict.Write {
		if t.ending().NeedsLetter(ending.Record{IsStored: true, HasRival: t.hasRival(j.Records[i].ID)}) && !j.lacksID(i) {
			due = append(due, ids.Repeat{Index: i, Original: ids.Place{Partition: j.Partition, Offset: unknownOffset}})
		}
	}
	if due == nil {
		return Step{}
	}
	return Step{Kind: WriteRivalLetters, Letters: due}
}

// keepSurelyStored remembers which records a turn has surely stored, before a further one. That sees all of them as repeats, and
// must give letters only to the others.
func (t *Turn) keepSurelyStored() {
	j, end := t.job, t.ending()
	if !end.Vouches {
		return
	}
	stored := t.facts.Stored()
	for _, i := range t.verdict.Write {
		if !end.NeedsLetter(ending.Record{IsStored: stored != nil && stored[i], HasRival: t.hasRival(j.Records[i].ID)}) {
			j.setSafe(i)
		}
	}
}
