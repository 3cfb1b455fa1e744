package suggest

import (
	"slices"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// This file finds signs: counters by which a consumer's retry differs from its original. An id without them loses the retries.

// maxSigns is how many fields are tried as signs.
const maxSigns = 4

// withSigns adds the counters to an id that tell its conflicts from their originals, while its repeats keep them.
func (j *judge) withSigns(t *trial) *trial {
	differs := func(f *field) bool {
		return f.mayBeSign() && t.differences[f.Part] == fields.InMore && !j.isSendersCounter(f, t)
	}
	for _, sign := range j.choose(maxSigns, differs, func(f *field) role { return role(number(f.mayCountAttempts())) }) {
		wider := j.try(&trial{id: t.id, signs: append(slices.Clone(t.signs), sign)})
		if wider.conflicts < t.conflicts && wider.repeats >= t.repeats && wider.covered == t.covered && wider.canBeWritten() {
			t = wider
		}
	}
	return t
}

// isSendersCounter reports whether a counter is rather that of a mesh, or of an outbox's relay. These count attempts from 1,
// in a header or beside a new id of the message. A consumer counts retries from 0.
func (j *judge) isSendersCounter(counter *field, t *trial) bool {
	hasNewID := slices.ContainsFunc(j.all, func(f field) bool { return f.role.namesMessage() && t.differences[f.Part] != fields.Equal })
	return counter.mayCountAttempts() && counter.Min == 1 && (counter.Kind == identity.KindHeader || hasNewID)
}

// tryAsRetried reports whether an id is shared only by jobs and their retries, which have a new random field. With its signs,
// that id becomes the suggestion. The random field would stop no duplicate.
func (j *judge) tryAsRetried(aside []*field) bool {
	j.Ignored = j.withTwins(aside)
	defer func() { j.Ignored = nil }()
	for _, before := range j.conflicting {
		renewed := differing(aside, before.differences)
		if before.id.role < roleNamed || !slices.ContainsFunc(renewed, (*field).mayBeFresh) {
			continue
		}
		t := j.withSigns(j.try(&trial{id: before.id}))
		if slices.ContainsFunc(t.signs, (*field).mayCountAttempts) && t.unequal == 0 && j.mayBeStable(t) {
			t.renewed = renewed
			j.putFirst(t)
			return true
		}
	}
	return false
}
