// Package acks0 decides when Oncegate retries a batch for a client with acks=0.
//
// Such a client gets no response, and never sends a batch again. But an id counts as stored only once a
// broker has acknowledged it. So Oncegate writes a batch with ids with acks=all, and retries it itself. If
// the retries fail, it forwards the batch unchanged: a duplicate is better than a loss.
package acks0

import "github.com/oncegate/oncegate/internal/produceerr"

const (
	// MaxAttempts is how often a batch is tried.
	MaxAttempts = 5
	// TimeoutMillis limits the time for all attempts. It is also the time that the followers get,
	// although the client has not asked to wait for them.
	TimeoutMillis = 5000

	// After slow or failed attempts, the ids of a partition are not checked for pauseFactor times as long as the
	// attempts took, within these limits.
	pauseFactor    = 4
	minPauseMillis = 1000
	maxPauseMillis = 30_000
)

// Action says what remains to be done with a batch.
type Action uint8

const (
	Write   Action = iota // check its ids, and write it with acks=all
	Done                  // nothing: the leader has it, or has refused it
	Forward               // forward it as it came, since it has no ids to check
	GiveUp                // forward it as it came, although it has ids
)

// Batch is the state of one batch. The zero value is a batch that was not tried yet.
type Batch struct {
	Next Action

	attempts int
	// appended is set once the leader has the batch, or the batch was sent over a connection that broke.
	// Kafka alone promises no more for acks=0. From then on, forwarding the batch could store it twice.
	appended bool
	lagging  bool // the partition has too few replicas, or slow ones
}

// ConnectionBroke records that the batch was sent over a connection that broke before the response came.
func (b *Batch) ConnectionBroke() { b.appended = true }

// StopRetries records that an attempt may have stored records without an id. Another attempt would
// store them again.
func (b *Batch) StopRetries() {
	if b.Next == Write {
		b.Next = GiveUp
		b.appended = true
	}
}

// Answered records the broker's response to an attempt. It reports whether the broker has refused
// the batch itself, as it would with acks=0.
func (b *Batch) Answered(m produceerr.Meaning) (refused bool) {
	switch {
	case m.Outcome == produceerr.Stored:
		b.Next = Done
	case m.Taken: // the next attempt reads what the slot holds
	case m.Cause == produceerr.NotLeader: // the next attempt looks for the new leader
	case m.Cause == produceerr.SlowReplicas:
		b.appended = true
		b.lagging = true
	case m.Cause == produceerr.LostReplicas:
		b.appended = true
		b.lagging = true
		b.Next = GiveUp
	case m.AboutBatch():
		b.Next = Done
		return true
	case m.Outcome == produceerr.Refused: // perhaps because of acks=all or the stamp, which the client has not asked for
		b.lagging = true
		b.Next = GiveUp
	}
	return false
}

// EndAttempt is called after each attempt. tookMillis is the time since the first attempt began, and allStored
// says that each record is known to be stored. EndAttempt returns for how long the partition's ids
// should not be checked, since a client with acks=0 drops messages if Oncegate is slow to read them.
func (b *Batch) EndAttempt(tookMillis int64, allStored bool) (pauseMillis int64) {
	b.attempts++
	if b.Next == Write && (b.attempts == MaxAttempts || tookMillis > TimeoutMillis) {
		b.Next = GiveUp
	}
	if b.Next != GiveUp {
		return 0
	}
	if b.appended || allStored {
		b.Next = Done
	}
	if b.lagging || tookMillis > minPauseMillis {
		return min(max(minPauseMillis, pauseFactor*tookMillis), maxPauseMillis)
	}
	return 0
}
