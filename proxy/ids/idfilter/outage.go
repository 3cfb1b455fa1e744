package idfilter

import (
	"errors"
	"time"

	"github.com/oncegate/oncegate/internal/ids/hold"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// This file makes a job wait while the shared store is down, whichever call has failed. An error would make the client retry,
// which can change the order of its records. The later batches of the partition queue behind the job, so they keep their order.
// Package hold decides how long the job waits.

// outlastOutage waits for the shared store, if a turn has failed because the store is down. If the store is back in time, it
// returns nil, and the job may take another turn. Otherwise it returns failure unchanged, which is nil after a good turn.
func (j *job) outlastOutage(failure error) error {
	if !errors.Is(failure, idtable.ErrStoreDown) {
		return failure
	}
	j.waits.storeFailures++
	isFull := errors.Is(failure, idtable.ErrMemoryFull)
	if isFull {
		j.report.NoticeRule(j.batch.Topic, notice.IDsAreFull)
	}
	// With acks=0 or IDEMPOTENCY_STORE_DOWN=forward, the user has chosen not to wait. The memory store may stay full for hours.
	if isFull || j.usesAcks0() || j.cfg.IDs.Forward || !j.awaitReturn() {
		j.wasRefused.Store(true) // batches without ids must not overtake this one (wouldOvertakeRefused)
		return failure
	}
	// The store may have lost its claims, and other Oncegates may have stored the ids meanwhile. So they are looked up again.
	// A lookup that has itself failed needs no Undo: its claim is withdrawn already, and the next one gets a new slot.
	if j.batch.LookedUp {
		j.cfg.IDs.Lookups.Undo(j.client.Ctx, j.batch)
		if hasBegunTurn := j.hasChosenReplays; hasBegunTurn { // then the batch is prepared as between any two turns
			const isLookupStale = true
			j.cfg.IDs.Lookups.NextTurn(j.batch, isLookupStale)
		}
	}
	j.waits.since = time.Time{} // a new time limit, since the ids that the store has lost are read only from now on
	return nil
}

// awaitReturn waits while the store is down, and reports whether it has come back in time. Meanwhile the connection reads no more
// requests, since the backlogs of all waiting connections would use up the memory.
func (j *job) awaitReturn() bool {
	j.noteWaitForKafka()
	j.w.LeaveRound()
	defer j.client.BeginStoreWait()() // from now until the return, the time counts as the store's, not Kafka's
	defer j.w.Stall()()               // and no requests are read
	for pause := firstPoll; ; pause = min(2*pause, longestPoll) {
		switch hold.AfterFailure(j.held(), j.cfg.IDs.Lookups.Outage()) {
		case hold.TryAgain:
			return true
		case hold.Fail:
			j.failBacklog()
			return false
		}
		if !j.sleep(pause) {
			return false
		}
	}
}

// failBacklog keeps a client's later requests from overtaking a job that fails after a long wait. If the store came back
// now, they would be stored before the job's retry. So the partition's later batches get the same error (Seal), and the
// connection ends. It does nothing if no request has followed, or if the client is idempotent: sequence numbers keep its order.
func (j *job) failBacklog() {
	if hold.EndsConnection(j.held(), j.cfg.IDs.Lookups.Outage()) && j.w.Seal() {
		j.client.Conn.StopReading()
	}
}

// held returns the facts by which package hold decides whether the job keeps waiting or fails.
func (j *job) held() hold.Batch {
	return hold.Batch{
		Age:            j.cfg.Clock.Now() - j.w.Parts[0].Request.Since,
		Limit:          int64(j.cfg.GiveUp),
		Failures:       j.waits.storeFailures,
		IsIdempotent:   j.batch.Producer.ID >= 0,
		HasLeft:        j.client.Disconnected.Load(),
		IsShuttingDown: j.cfg.Draining.Load(),
	}
}

// errLateForIDs is the error of a job that may wait no longer for the ids that are read after an outage or a loss.
var errLateForIDs = errors.New("the ids that may have been lost are not read yet")

// errEarlierBatchRefused is the error of a batch without ids that must not overtake a refused batch.
var errEarlierBatchRefused = errors.New("earlier records with ids were refused, since the store is down")

// wouldOvertakeRefused reports whether a batch without ids must be refused, although it needs no store. That is so if the
// connection's last batch with ids was refused, and the store is still down or full. Otherwise a tombstone could overtake the
// retry of an older value, and that value would undo it.
func (s *Step) wouldOvertakeRefused() bool {
	if !s.wasRefused.Load() {
		return false
	}
	stats := s.cfg.IDs.Stats()
	isMemoryFull := stats.MemoryFill >= 1
	return stats.StoreDown || isMemoryFull
}

// noteAdmitted records that a lookup has succeeded, so that the connection's batches without ids are no longer refused. While the
// memory for ids is full (MemoryFill is 1), a success proves nothing: repeats still pass, but new ids don't.
func (s *Step) noteAdmitted() {
	if s.wasRefused.Load() && s.cfg.IDs.Stats().MemoryFill < 1 {
		s.wasRefused.Store(false)
	}
}
