// Package counts counts the messages that were sent twice, by what became of them, and those that
// an exception of docs/guarantees.md has hit.
package counts

import "sync/atomic"

// Messages are the counters of one proxy. They may be read at any time.
type Messages struct {
	// Kafka alone would have stored these twice.
	ByID      atomic.Uint64 // their id was stored already
	Retried   atomic.Uint64 // a client without idempotence sent them again
	SentAgain atomic.Uint64 // Oncegate sent them again for such a client, and the broker had them

	// These were sent twice and stored once, too, but that may not be Oncegate's merit.
	Idempotent atomic.Uint64 // Kafka recognises them by their producer's own sequences
	Unsure     atomic.Uint64 // nothing shows that Kafka alone would have stored them twice

	// Conflicts were left out with other content than their id's first message. Nobody knows whether they are repeats.
	Conflicts atomic.Uint64

	Hit [len(Exceptions)]atomic.Uint64 // by Exception

	DeadLetters Letters
	Unlisted    Unlisted
}

// Letters counts the messages for dead-letter topics.
type Letters struct{ Written, Failed atomic.Uint64 }

// Stopped returns how many duplicates Kafka alone would have stored.
func (m *Messages) Stopped() uint64 { return m.ByID.Load() + m.Retried.Load() + m.SentAgain.Load() }

// Holder gives counters to a public struct without adding to its API. The struct embeds it under an
// unexported name.
type Holder struct{ held Messages }

func (h *Holder) messages() *Messages { return &h.held }

// Of returns the counters of a struct that embeds a Holder.
func Of(h interface{ messages() *Messages }) *Messages { return h.messages() }
