package idfilter

import (
	"time"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/ids/hold"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// While the store may lack ids that are being read from their topic, a job waits before its lookup. If these ids were never known,
// it goes on after a while, since some clients have few retries. If they were lost, or if it has waited for the store already,
// it fails after UPSTREAM_GIVE_UP instead; see outage.go.

// mayWait reports whether the job has time left to wait, before it goes on. The store may lose its ids again and again.
func (j *job) mayWait() bool {
	limit := refill.MaxWait * time.Millisecond
	if j.usesAcks0() {
		limit = acks0Timeout
	}
	return j.waits.since.IsZero() || time.Since(j.waits.since) < limit
}

// prefersError reports whether the job would rather fail than be checked against a part of the ids. With acks=0, an error is a loss.
func (j *job) prefersError() bool { return !j.usesAcks0() && !j.cfg.IDs.Forward }

// heeds reports whether the job waits for one of these reasons.
func (j *job) heeds(wait refill.Wait) bool {
	return wait.Briefly && j.mayWait() || wait.ForLost && j.prefersError()
}

// mustAwaitIDs reports whether awaitIDs would wait.
func (j *job) mustAwaitIDs() bool {
	return j.batch.Rule != idtable.WithoutIDs && j.heeds(j.cfg.IDs.WaitOf(j.batch))
}

// awaitIDs returns when the job may look its ids up.
func (j *job) awaitIDs() error {
	isStalled := false
	for pause := firstPoll; j.batch.Rule != idtable.WithoutIDs; pause = min(2*pause, longestPoll) {
		wait := j.cfg.IDs.WaitOf(j.batch)
		if !j.heeds(wait) {
			break
		}
		if j.prefersError() && hold.EndsFillingWait(j.held(), j.cfg.IDs.Lookups.Outage(), wait.ForLost) {
			j.keepBacklogBehind()
			return errLateForIDs
		}
		if wait.ForLost && !isStalled {
			isStalled = true
			defer j.w.Stall()()
		}
		j.beginWait()
		if !j.sleep(pause) {
			return j.ctx.Err()
		}
	}
	return nil
}

// beginWait records that the job waits for its topic's ids. The first time starts the clock for mayWait.
func (j *job) beginWait() {
	j.noteWaitForKafka()
	if j.waits.since.IsZero() {
		j.waits.since = time.Now()
		j.w.LeaveRound()
	}
}

// dropStaleLookup undoes a lookup whose answers may lack ids.
func (j *job) dropStaleLookup() {
	if j.batch.Rule == idtable.WithoutIDs {
		return
	}
	if wait, isStale := j.cfg.IDs.WaitAfterLookup(j.batch); j.heeds(wait) || isStale && (j.mayWait() || j.prefersError()) {
		j.beginWait()
		defer j.client.BeginStoreWait()()
		j.cfg.IDs.Lookups.Undo(j.client.Ctx, j.batch)
	}
}
