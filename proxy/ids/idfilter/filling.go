package idfilter

import (
	"time"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/ids/hold"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// This file makes a job wait before its lookup, while Oncegate reads the topic's ids from Kafka into the store. Until then, a
// repeat could be stored again. If the ids were never known, the job waits Briefly and goes on, since some clients have few
// retries. If the store has lost them (ForLost), or the job has waited through an outage, it fails after UPSTREAM_GIVE_UP.

// mayWait reports whether the job has time left for a brief wait. All its waits share one limit, since the store may lose its ids
// again and again. The limit is shorter with acks=0: such a client drops messages if Oncegate is slow to read them.
func (j *job) mayWait() bool {
	limit := refill.MaxWait * time.Millisecond
	if j.usesAcks0() {
		limit = acks0Timeout
	}
	return j.waits.since.IsZero() || time.Since(j.waits.since) < limit
}

// prefersError reports whether the job should fail rather than be checked against incomplete ids, which risks a duplicate. It
// should not with acks=0, where an error loses the batch, or if the operator has set IDEMPOTENCY_STORE_DOWN=forward.
func (j *job) prefersError() bool { return !j.usesAcks0() && !j.cfg.IDs.Forward }

// mustWaitFor reports whether the job must put off its lookup while the topic's ids are read. It waits Briefly only while it has
// time left. It waits for ids that the store has lost (ForLost) only if it prefers an error, since that wait may end in one.
func (j *job) mustWaitFor(wait refill.Wait) bool {
	return wait.Briefly && j.mayWait() || wait.ForLost && j.prefersError()
}

// needsTopicsIDs reports whether the job's verdict depends on the ids that its topic has. It does not under the rule WithoutIDs,
// or if the batch takes a slot only for its date.
func (j *job) needsTopicsIDs() bool { return j.batch.Rule != idtable.WithoutIDs && j.batch.NeedsSlot() }

// mustAwaitIDs reports whether the job's lookup must wait until the topic's ids are read.
func (j *job) mustAwaitIDs() bool {
	return j.needsTopicsIDs() && j.mustWaitFor(j.cfg.IDs.WaitBeforeLookup(j.batch))
}

// awaitIDs waits while the topic's ids are read into the store, so that the job's repeats are recognised. It returns nil when the
// job may look its ids up, and errLateForIDs if the job may neither wait longer nor go on without them.
func (j *job) awaitIDs() error {
	isStalled := false
	for pause := firstPoll; j.needsTopicsIDs(); pause = min(2*pause, longestPoll) {
		wait := j.cfg.IDs.WaitBeforeLookup(j.batch)
		if !j.mustWaitFor(wait) {
			break
		}
		if j.prefersError() && hold.EndsFillingWait(j.held(), j.cfg.IDs.Lookups.Outage(), wait.ForLost) {
			j.failBacklog() // the time is up, and ids may be lost; later batches must not overtake the retry
			return errLateForIDs
		}
		if wait.ForLost && !isStalled {
			isStalled = true
			defer j.w.Stall()() // from now until awaitIDs returns, read no more requests, or they would use up the memory
		}
		j.beginWait()
		if !j.sleep(pause) {
			return j.ctx.Err()
		}
	}
	return nil
}

// beginWait records that the job waits for its topic's ids. The first call starts the time limit of mayWait. It also lets the
// jobs that began together with this one write, so that the wait does not delay them.
func (j *job) beginWait() {
	j.noteWaitForKafka()
	if j.waits.since.IsZero() {
		j.waits.since = time.Now()
		j.w.LeaveRound()
	}
}

// dropStaleLookup undoes the job's lookup if the store may have lacked ids when it answered. Repeats would otherwise count as
// new. The job then waits, and looks its ids up again. A job that may neither wait longer nor fail keeps its lookup.
func (j *job) dropStaleLookup() {
	if !j.needsTopicsIDs() {
		return
	}
	wait, mayHaveLostIDs := j.cfg.IDs.WaitAfterLookup(j.batch) // a loss counts even if its ids are read again by now
	mayWaitOrFail := j.mayWait() || j.prefersError()
	if j.mustWaitFor(wait) || mayHaveLostIDs && mayWaitOrFail {
		j.beginWait()
		defer j.client.BeginStoreWait()() // the time of Undo counts as the store's, not Kafka's
		j.cfg.IDs.Lookups.Undo(j.client.Ctx, j.batch)
	}
}
