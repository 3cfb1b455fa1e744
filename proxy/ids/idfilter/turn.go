package idfilter

import (
	"errors"
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/dedup/turn"
	"github.com/oncegate/oncegate/internal/ids/originals"
)

// This file has the second half of a turn. It carries out the steps that the core (dedup/turn) asks for, and decides nothing. A
// part that "goes back to the writer" has no result yet, and comes again in a later job.

// extraTurns is how many turns a batch may take, besides two for each of its records.
const extraTurns = 200

var errNoProgress = errors.New("the turns of a batch do not end")

// takeTurns takes turns until each part has its result, or goes back to the writer. Their number is limited, so that a job can't
// block its partition for ever.
func (j *job) takeTurns() error {
	for range 2*len(j.batch.Records) + extraTurns {
		isJobOver, err := j.takeTurn()
		if err = j.outlastOutage(err); isJobOver || err != nil {
			return err
		}
	}
	return errNoProgress
}

// takeTurn gets a verdict, and carries it out. It always tells the store how the turn has ended, or unwritten ids would stay
// pending.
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

// jobTurn is the current turn of a job. Its verdict is batch.Verdict. It also answers the core's questions (turn.Facts).
type jobTurn struct {
	*job
	core turn.Turn

	foundFull      bool // the slot was full before this turn's write
	hasRivalsOrder bool // the slot may hold a rival's batch with the same ids in another order
	hasAskedLog    bool // the leader was asked for the log start offset or the log append time
}

// run carries out the core's steps, until one of them ends the turn or fails. isJobOver is false if another turn must follow.
// If a conflict's dead letter can't be kept, run rejects the conflict, which ends the job.
func (t *jobTurn) run() (isJobOver bool, err error) {
	for err == nil {
		switch step := t.core.Next(); step.Kind {
		case turn.Verify:
			err = t.verify(t.broker())
		case turn.Submit:
			err = t.submit()
		case turn.LeaveRound: // slow work follows, so the jobs that have begun with this one write without it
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
	// A conflict without a letter would be lost. But a client with acks=0 would not see a rejection.
	if conflicts, isRefusal := errors.AsType[conflictsNotKept](err); isRefusal && !t.usesAcks0() {
		t.rejectConflicts(conflicts, " (Oncegate can't keep it in "+t.batch.Rule.DeadLetterFor(t.batch.Topic)+")")
		return true, nil
	}
	return false, err
}

// finish carries out the step that ends a turn. That ends the job, too, or prepares another turn.
func (t *jobTurn) finish(step turn.Step) (isJobOver bool, err error) {
	switch step.Kind {
	case turn.Acknowledge:
		t.acknowledge()
		return true, nil
	case turn.Split:
		t.nextJobParts = step.Parts // the next job takes only so many
		return true, nil
	case turn.Reject:
		t.rejectConflicts(step.Records, ", or its original can't be read any more (conflict=reject)")
		return true, nil
	case turn.ConfirmAndReject:
		return t.confirmAndReject()
	case turn.AwaitOlderJob:
		return false, t.awaitOlderJob()
	case turn.AvoidSlot:
		return false, t.leaveSlotToKeepOrder()
	case turn.Again:
		t.counted = t.report.CountTurn(t.batch, t.counted, t.foundFull)
		t.noteOwnRecords()
		t.cfg.IDs.Lookups.NextTurn(t.batch, t.fallback.NeedsLookup)
		return false, nil
	}
	panic("idfilter: the step does not end a turn")
}

// submit gets the verdict from dedup/ids, if the turn's first half could not: a stored id counts only once the topic is verified.
// If another rule has stored an id, its digests can't tell a repeat from a conflict. submit then reads that original first.
func (t *jobTurn) submit() error {
	err := t.supplyOriginals(func() []originals.Original { return t.cfg.IDs.SubmitIfCompared(t.batch, t.mayBeForgotten) })
	if err == nil {
		t.takeVerdict()
	}
	return err
}

// takeVerdict passes the batch's new verdict to the core. If the verdict uses the job's reserved slot, it marks that as used. A
// later turn then reserves another, since Kafka stores only the first batch in a slot.
func (t *jobTurn) takeVerdict() {
	v := &t.batch.Verdict
	t.core.SetVerdict(v)
	if v.Claim != nil && v.Claim.Slot == t.batch.NewSlot {
		t.slots.hasUnused = false
	}
}

// tellStore tells the store how the turn has ended, so that it can free ids that surely were not stored. It reports whether the
// slot's ids are now free. A second call does nothing.
func (t *jobTurn) tellStore() (isFree bool) {
	return t.cfg.IDs.Slots.Tell(t.client.Ctx, t.batch, t.core.End())
}

// askAboutRivals asks the store whether a rival may have written into the slot. If so, a success does not prove whose records are
// stored. Asking can take a round trip, so the core keeps the answer until the next write.
func (t *jobTurn) askAboutRivals() {
	if !t.core.KnowsRivals() {
		t.core.SetRivals(t.cfg.IDs.Rivals.Ask(t.client.Ctx, t.batch))
	}
}

// leaveSlotToKeepOrder ends a turn without a write, to keep the order. A batch has the record A, which has no id, and then B,
// which is pending in a slot. Writing B there would store it before A. So leaveSlotToKeepOrder closes that slot, waits for the
// batch that has claimed it, or gives it up.
//
// One risk stays: if that batch has only paused, its records can still land after newer ones. Filling the slot with one record (a
// fence) would prevent that, but no record may be written yet.
func (t *jobTurn) leaveSlotToKeepOrder() error {
	t.fallback.NeedsLookup = false
	err := t.fallback.CloseWaitOrAbandon(t.ctx, &t.login, t.batch, resolver.NotShown) // this reason never leads to a fence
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
		t.ownRecords[i] = !t.cfg.IDs.OriginalOf(batch, i).Conflicts // a conflict means that a rival was first
	}
}

// OwnsSlot reports whether the batch has claimed the verdict's slot itself, at its last lookup. Otherwise it is a rival there.
// Under a rule with dead letters, a rival must tell the store before it writes, and its records may need letters.
func (t *jobTurn) OwnsSlot() bool { return t.cfg.IDs.Rivals.OwnsSlot(t.batch) }

// Rivalry returns what this process knows of other writes into the verdict's slot. The core uses it to decide whether the slot
// must be read back.
func (t *jobTurn) Rivalry() ids.Rivalry { return t.cfg.IDs.Rivals.Known(t.batch) }

// Stored reports for each record of the batch whether its id is known to be stored by now, or nil for none. The next turn sees
// written records as repeats, and the core uses this to spare them a dead letter.
func (t *jobTurn) Stored() []bool { return t.cfg.IDs.StoredRecords(t.batch) }

// MayHaveLost reports whether Kafka may have lost messages whose ids the store still has. A skipped repeat may then be the only
// copy of its message, so it can need a dead letter.
func (t *jobTurn) MayHaveLost() bool { return t.cfg.IDs.KafkaMayHaveLost(t.batch) }

// IsSlotOfOlderJob reports whether an older job of this connection is about to fill the verdict's slot. This job then waits for it,
// which saves a write and a read.
func (t *jobTurn) IsSlotOfOlderJob() bool { return t.olderJobWithSlot() != nil }

// HasReserved reports whether this job has reserved the verdict's slot, in any turn; OwnsSlot asks only about the last lookup.
// Only then do the slot's records count as written by this job. And only then may it be split, which gives up the slot's claim.
func (t *jobTurn) HasReserved() bool {
	c := t.batch.Verdict.Claim
	return c == t.batch.NewClaim || slices.Contains(t.slots.all, c.Slot)
}
