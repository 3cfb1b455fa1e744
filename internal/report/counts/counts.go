// Package counts counts the messages that were sent twice, by their outcome. It also counts the messages that
// are affected by one of the limits in docs/reference/limits.md.
package counts

import "sync/atomic"

// Messages are the counters of one proxy. They may be read at any time.
type Messages struct {
	// Kafka alone would have stored these twice.
	ByID      atomic.Uint64 // their id was stored already
	Retried   atomic.Uint64 // a client without idempotence sent them again
	SentAgain atomic.Uint64 // Oncegate sent them again for such a client, and the broker had them
	// Refilled is the part of ByID that is no repeat for its rule: the first attempt had got no answer, so the rule counts
	// the retry as stored.
	Refilled atomic.Uint64

	// These were also sent twice and stored once, but Kafka alone might have done the same.
	Idempotent atomic.Uint64 // Kafka recognises them by their producer's own sequence numbers
	Unsure     atomic.Uint64 // nothing shows that Kafka alone would have stored them twice

	// Conflicts counts the messages that were left out although their content differs from the first message
	// with their id. Nobody knows whether they were meant as duplicates.
	Conflicts atomic.Uint64

	// Hidden counts the errors and broken connections that the writer has waited out. Their clients saw only a delay.
	Hidden atomic.Uint64

	Hit [len(Exceptions)]atomic.Uint64 // the messages that each Exception has affected

	DeadLetters     Letters
	Unlisted        Unlisted
	Sightings       Sightings
	Abandoned       Abandoned
	Failures        Failures
	ForStore        Waiting     // writes that wait for the shared store
	LeftForStore    atomic.Bool // a client has gone while its write waited there; its reader resets it
	ConflictSamples Samples
	RepeatSamples   Samples // the other skipped records
}

// Stopped returns how many duplicates Kafka alone would have stored.
func (m *Messages) Stopped() uint64 { return m.ByID.Load() + m.Retried.Load() + m.SentAgain.Load() }
