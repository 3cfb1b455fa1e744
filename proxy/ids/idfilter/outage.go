package idfilter

import (
	"errors"
	"time"

	"github.com/oncegate/oncegate/internal/ids/hold"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// A job that the shared store fails waits for the store's return, whichever call has failed. The later batches of its partition
// queue behind it, so they keep their order. The core hold says for how long.

// outlastOutage is called with the error of a turn. It returns nil if the job may take another turn, since the store is back.
func (j *job) outlastOutage(failure error) error {
	if !errors.Is(failure, idtable.ErrStoreDown) {
		return failure
	}
	j.waits.storeFailures++
	isFull := errors.Is(failure, idtable.ErrMemoryFull)
	if isFull {
		j.report.NoticeRule(j.batch.Topic, notice.IDsAreFull)
	}
	// With acks=0 or Forward, the user has chosen not to wait. A full memory may stay so for hours.
	if isFull || j.usesAcks0() || j.cfg.IDs.Forward || !j.awaitReturn() {
		j.wasRefused.Store(true)
		return failure
	}
	// The store may have lost its claims, and other Oncegates may have stored the ids meanwhile. So they are looked up again.
	// If the lookup itself has failed, the store has withdrawn it, and reserveSlot takes a new slot.
	if j.batch.LookedUp {
		j.cfg.IDs.Lookups.Undo(j.client.Ctx, j.batch)
		if j.hasChosenReplays { // so it has had a turn
			j.cfg.IDs.Lookups.NextTurn(j.batch, true)
		}
	}
	j.waits.since = time.Time{} // the ids that the store has lost are read only from now on
	return nil
}

// awaitReturn waits while the store is down. It reports whether the store has come back in time.
func (j *job) awaitReturn() bool {
	j.noteWaitForKafka()
	j.w.LeaveRound()
	defer j.client.BeginStoreWait()()
	defer j.w.Stall()()
	for pause := firstPoll; ; pause = min(2*pause, longestPoll) {
		switch hold.AfterFailure(j.held(), j.cfg.IDs.Lookups.Outage()) {
		case hold.TryAgain:
			return true
		case hold.Fail:
			j.keepBacklogBehind()
			return false
		}
		if !j.sleep(pause) {
			return false
		}
	}
}

// keepBacklogBehind is called before a job that has waited gets its error. No later batch of the client may overtake its retry.
func (j *job) keepBacklogBehind() {
	if hold.EndsConnection(j.held(), j.cfg.IDs.Lookups.Outage()) && j.w.Seal() {
		j.client.Conn.StopReading()
	}
}

// held describes the job for the core.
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

var errEarlierBatchRefused = errors.New("earlier records with ids were refused, since the store is down")

// mustRefuseBehind reports whether the connection's last batch with ids was refused because of the store, which is still down or full.
// A batch without ids must not overtake it: the retry of an older value would undo a tombstone.
func (s *Step) mustRefuseBehind() bool {
	if !s.wasRefused.Load() {
		return false
	}
	stats := s.cfg.IDs.Stats()
	return stats.StoreDown || stats.MemoryFill >= 1
}

// noteAdmitted is called when the store has taken a lookup. That ends a refusal, unless the memory is full: it still admits repeats.
func (s *Step) noteAdmitted() {
	if s.wasRefused.Load() && s.cfg.IDs.Stats().MemoryFill < 1 {
		s.wasRefused.Store(false)
	}
}
