package suggest

import (
	"strings"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// This file says which fields may describe an attempt to send a message, and not the message. Each framework has its own
// names for them, so it goes by their values and their place.

// Values can't tell a sender's address from a customer's, so that takes a name.
var (
	envelopeWords = words{"header", "headers", "meta", "metadata", "properties", "host"}
	senderWords   = words{"relay", "host", "hostname", "pod", "instance", "producer", "origin", "forwarded", "reply"}
)

// rarelyRepeats reports whether most records have a value of their own.
func (f *field) rarelyRepeats() bool { return f.distinct*2 > f.Rows }

// mayBeFresh reports whether a field looks like an id that a sender makes.
func (f *field) mayBeFresh() bool {
	isSnowflake := f.role.namesMessage() && f.Numbers == f.Rows && f.Min >= vast
	return (f.shape == fields.Random || isSnowflake) && f.role != roleTrace && f.Kind != identity.KindCloudEvents && f.rarelyRepeats()
}

// isInEnvelope reports whether a field is a header, or is in an object that stands for headers.
func (f *field) isInEnvelope() bool {
	parent := f.Part[:strings.LastIndexByte(f.Part, '.')+1]
	return f.Kind == identity.KindHeader || wordsOf(parent).hasAny(envelopeWords)
}

// isForPeople reports whether a field has texts, addresses, or short numbers such as parcel-7. No tracer writes these.
func (f *field) isForPeople() bool {
	const short = 1e9 // a time in seconds is longer
	return f.shape == fields.Prose || f.Numbers == f.Rows && f.Max < short
}

// mayBeOfAttempt reports whether a true repeat may have another value in a field.
func (f *field) mayBeOfAttempt() bool {
	const maxID = 64 // a longer text is rather a payload in Base64
	switch {
	case !f.isInEnvelope():
		return f.mayBeFresh() && f.Longest <= maxID && f.role != roleThing && f.role != roleDigest
	case wordsOf(f.Part).hasAny(senderWords):
		return true
	case f.role == roleThing, f.isForPeople():
		return false
	case f.Kind == identity.KindHeader && f.rarelyRepeats():
		return true
	}
	// The id of a process is in many messages, and changes at a restart.
	return f.mayBeFresh() || f.shape == fields.Random
}

// mayCountAttempts reports whether a field has the name of a counter of retries. They may be a sender's or a consumer's.
func (f *field) mayCountAttempts() bool {
	return f.role == roleCounter && match.LooksLikeCounter(f.Part)
}

// mayBeSign reports whether a field may count how often a framework has sent a message again on purpose.
func (f *field) mayBeSign() bool {
	countsFromStart := f.shape == fields.Integer && f.Min <= 1 && f.Max <= maxKinds && f.distinct > 1
	return countsFromStart && (f.isInEnvelope() || f.mayCountAttempts()) && !f.mayBeOfAttempt()
}
