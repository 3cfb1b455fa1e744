package idfilter

import (
	"errors"
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/dedup/turn"
	"github.com/oncegate/oncegate/internal/ids/originals"
)

// This file has the second half of a turn. It carries out the steps of dedup/turn, and decides nothing.

// extraTurns is how many turns a batch may take, besides two for each of its records.
const extraTurns = 200

var errNoProgress = errors.New("the turns of a batch do not end")

// takeTurns decides on the job's batch. Unless it fails, each part then has its result, or goes back to the writer.
func (j *job) takeTurns() error {
	for range 2*len(j.batch.Records) + extraTurns {
		isJobOver, err := j.takeTurn()
		if err = j.outlastOutage(err); isJobOver || err != nil {
			return err
		}
	}
	return errNoProgress
}

// takeTurn ends each turn that it has got, so no path can forget the store.
func (j *job) takeTurn() (isJobOver bool, err error) {
	if err = j.openTurn(); err == nil {
		isJobOver, err = j.turn.run()
	}
	if j.turn != nil {
		j.turn.tellStore()
		j.turn = nil
	}
	return isJobOver, err
}

// jobTurn is the current turn of a job. Its verdict is that of the job's batch. It implements turn.Facts.
type jobTurn struct {
	*job
	core turn.Turn

	foundFull      bool // the slot was full before this turn's write
	hasRivalsOrder bool // see mayHaveRivalsOrder
	hasAskedLog    bool // see repeatedSuccess
}

// run carries out the turn's steps, until one of them ends it.
func (t *jobTurn) run() (isJobOver bool, err error) {
	for err == nil {
		switch step := t.core.Next(); step.Kind {
		case turn.Verify:
			err = t.verify(t.broker())
		case turn.Submit:
			err = t.submit()
		case turn.LeaveRound:
			t.w.LeaveRound()
		case turn.Compare:
			err = t.lookAtSkipped()
		case turn.AddRival:
			t.cfg.IDs.Rivals.Add(t.batch)
		case turn.WriteLetters:
			err = t.writeLetters(step.Letters)
		case turn.Write:
			err = t.fillSlot()
		case turn.AskAboutRivals:
			t.askAboutRivals()
		case turn.WriteRivalLetters:
			err = t.writeRivalLetters(step.Letters)
		default:
			return t.finish(step)
		}
	}
	if conflicts, isRefusal := errors.AsType[conflictsNotKept](err); isRefusal && !t.usesAcks0() {
		t.rejectConflicts(conflicts, " (Oncegate can't keep it in "+t.batch.Rule.DeadLetterFor(t.batch.Topic)+")")
		return true, nil
	}
	return false, err
}

// finish carries out the step that ends a turn.
func (t *jobTurn) finish(step turn.Step) (isJobOver bool, err error) {
	switch step.Kind {
	case turn.Acknowledge:
		t.acknowledge()
		return true, nil
	case turn.Split:
		t.limit = step.Parts
		return true, nil
	case turn.Reject:
		t.rejectConflicts(step.Records, ", or its original can't be read any more (conflict=reject)")
		return true, nil
	case turn.Refuse:
		return t.checkRefusal()
	case turn.AwaitOwner:
		return false, t.awaitOwner()
	case turn.AvoidSlot:
		return false, t.avoidSlot()
	case turn.Again:
		t.counted = t.report.CountTurn(t.batch, t.counted, t.foundFull)
		t.noteOwnRecords()
		t.cfg.IDs.Lookups.NextTurn(t.batch, t.fallback.NeedsLookup)
		return false, nil
	}
	panic("idfilter: the step does not end a turn")
}

// submit gets the verdict on a batch with stored ids. It reads the originals whose entries have the digests of another rule.
func (t *jobTurn) submit() error {
	err := t.supplyOriginals(func() []originals.Original { return t.cfg.IDs.SubmitIfCompared(t.batch, t.mayBeForgotten) })
	if err == nil {
		t.takeVerdict()
	}
	return err
}

// takeVerdict is called once the table has given the batch its verdict.
func (t *jobTurn) takeVerdict() {
	v := &t.batch.Verdict
	t.core.SetVerdict(v)
	if v.Claim != nil && v.Claim.Slot == t.batch.NewSlot { // a slot that a verdict has named must never get other records
		t.slots.hasUnused = false
	}
}

// tellStore tells the store how the turn has ended, unless that is done. It reports whether the slot's ids have become free.
func (t *jobTurn) tellStore() (isFree bool) {
	return t.cfg.IDs.Slots.Tell(t.client.Ctx, t.batch, t.core.End())
}

// askAboutRivals can take a round trip, so the core keeps the answer until the next write.
func (t *jobTurn) askAboutRivals() {
	if !t.core.KnowsRivals() {
		t.core.SetRivals(t.cfg.IDs.Rivals.Ask(t.client.Ctx, t.batch))
	}
}

// avoidSlot closes the verdict's slot, waits for its writer, or gives it up. Its records must not be written yet, so it gets no
// fence. So if its writer has only paused, these records can still land after newer ones.
func (t *jobTurn) avoidSlot() error {
	t.fallback.NeedsLookup = false
	err := t.fallback.Run(t.ctx, &t.login, t.batch, resolver.NotShown)
	t.cfg.IDs.Lookups.NextTurn(t.batch, t.fallback.NeedsLookup)
	return err
}

// noteOwnRecords remembers the records that the turn has written into a slot of its job. Later turns see them as repeats, but
// they must not be counted as skipped.
func (t *jobTurn) noteOwnRecords() {
	batch := t.batch
	if !t.HasReserved() {
		return
	}
	if t.ownRecords == nil {
		t.ownRecords = make([]bool, len(batch.Records))
	}
	for _, i := range batch.Verdict.Write {
		t.ownRecords[i] = !t.cfg.IDs.RepeatOf(batch, i).Conflicts // then a rival was first
	}
}

func (t *jobTurn) OwnsSlot() bool       { return t.cfg.IDs.Rivals.OwnsSlot(t.batch) }
func (t *jobTurn) Rivalry() ids.Rivalry { return t.cfg.IDs.Rivals.Known(t.batch) }
func (t *jobTurn) Stored() []bool       { return t.cfg.IDs.StoredRecords(t.batch) }
func (t *jobTurn) MayHaveLost() bool    { return t.cfg.IDs.MayHaveLost(t.batch) }
func (t *jobTurn) HasOlderOwner() bool  { return t.olderOwner() != nil }

func (t *jobTurn) HasReserved() bool {
	c := t.batch.Verdict.Claim
	return c == t.batch.NewClaim || slices.Contains(t.slots.all, c.Slot)
}
