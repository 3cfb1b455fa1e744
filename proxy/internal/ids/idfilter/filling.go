package idfilter

import (
	"time"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
)

// While the store may lack ids that are being read from their topic, a job waits before its lookup. It gives no error, since
// some clients have few retries. The exception is a job that has waited for the store already; see outage.go.

// mayWait reports whether the job has time left to wait. The store may lose its ids again and again.
func (j *job) mayWait() bool {
	limit := refill.MaxWait * time.Millisecond
	if j.usesAcks0() {
		limit = acks0Timeout
	}
	return j.kb.Rule != withoutIDs && (j.waitsSince.IsZero() || time.Since(j.waitsSince) < limit)
}

func (j *job) mustWait() bool { return j.mayWait() && j.cfg.Keys.MustWait(j.kb) }

// awaitIDs returns when the job may look its ids up.
func (j *job) awaitIDs() error {
	for pause := firstPoll; j.mustWait(); pause = min(2*pause, longestPoll) {
		if j.isLateForIDs() {
			j.keepBacklogBehind()
			return errLateForIDs
		}
		j.beginWait()
		if !j.sleep(pause) {
			return j.ctx.Err()
		}
	}
	return nil
}

func (j *job) beginWait() {
	j.noteWaitForKafka()
	if j.waitsSince.IsZero() {
		j.waitsSince = time.Now()
		j.w.LeaveRound()
	}
}

// dropStaleLookup undoes a lookup whose answers may lack ids.
func (j *job) dropStaleLookup() {
	if j.mayWait() && j.cfg.Keys.IsLookupStale(j.kb) {
		j.beginWait()
		j.store.Release(j.client.Ctx, j.kb)
		j.kb.LookedUp = false
	}
}
