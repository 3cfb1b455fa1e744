package suggest

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/ids/fields"
)

// A sender may make a new UUID at each attempt, as many relays of an outbox do. That field looks like a perfect id, and the
// right id seems to repeat with other content. Two equal events with ids of their own look exactly the same. So the advice
// names both candidates, and enforces neither.

// maxFresh is how many fields are tried as the only fresh one.
const maxFresh = 4

// freshField is a random field in which some records differ, while their message seems to be the same.
type freshField struct {
	*field
	also       []*field // what else changes with it
	lookalikes int      // such records
	stable     *trial   // an id that they share; may be nil
}

// tryFresh looks for fields that may be new at each attempt. If the attempts share another id, that becomes the first choice.
// It leaves as little aside as it can: one field, then all that may describe an attempt, and then counters, too. A counter
// comes last, since it marks messages of their own if some repeats keep it.
func (j *judge) tryFresh() {
	random := j.choose(maxSingles, (*field).mayBeFresh, (*field).rank)
	for _, f := range random[:min(len(random), maxFresh)] {
		lookalikes := j.Lookalikes(j.Twins(f.Column))
		if lookalikes == 0 {
			continue
		}
		if j.tryBeside([]*field{f}) {
			return
		}
		if j.fresh == nil {
			j.fresh = &freshField{field: f, lookalikes: lookalikes}
		}
	}
	// With so much left aside, only a shared id is a sign.
	aside := j.choose(maxSingles, (*field).mayBeOfAttempt, (*field).rank)
	if !slices.ContainsFunc(aside, (*field).mayBeFresh) || j.tryBeside(aside) || j.tryAsRetried(aside) {
		return
	}
	if counters := j.choose(maxSingles, (*field).mayCountAttempts, (*field).rank); len(counters) > 0 {
		j.tryBeside(append(aside, counters...))
	}
}

// tryBeside reports whether an id has repeats that differ only in some fields. The best one becomes the suggestion.
func (j *judge) tryBeside(aside []*field) bool {
	all := j.stableBeside(aside)
	if len(all) == 0 {
		return false
	}
	stable := slices.MinFunc(all, j.better)
	changing := stable.changing(aside)
	random := changing[slices.IndexFunc(changing, (*field).mayBeFresh)]
	twins := j.Twins(random.Column)
	also := slices.DeleteFunc(changing, func(f *field) bool { return slices.Contains(twins, f.Column) })
	j.fresh = &freshField{field: random, also: also, lookalikes: j.Lookalikes(append(twins, j.withTwins(also)...)), stable: stable}
	j.putFirst(stable)
	return true
}

func (j *judge) withTwins(all []*field) (columns []*fields.Column) {
	for _, f := range all {
		columns = append(columns, j.Twins(f.Column)...)
	}
	return columns
}

// differing returns those of some fields that are among the differences.
func differing(among []*field, found fields.Differences) []*field {
	return slices.DeleteFunc(slices.Clone(among), func(f *field) bool { return found[f.Part] == fields.Equal })
}

// changing returns those of some fields in which the repeats differ from their originals.
func (t *trial) changing(among []*field) []*field { return differing(among, t.harmless) }

// stableBeside judges the sample again, as if some fields were traces. It returns the ids that then have repeats with a new
// random field.
func (j *judge) stableBeside(aside []*field) []*trial {
	j.Ignored = j.withTwins(aside)
	defer func() { j.Ignored = nil }()
	isRenewed := func(t *trial) bool { return slices.ContainsFunc(t.changing(aside), (*field).mayBeFresh) }
	again := *j
	again.fit, again.conflicting = nil, nil
	for _, before := range j.conflicting {
		t := again.try(&trial{id: before.id})
		if t.conflicts > 0 {
			again.conflicting = append(again.conflicting, t)
		}
		if isRenewed(t) {
			t = again.withSigns(t)
		}
		if again.mayBeStable(t) {
			again.fit = append(again.fit, t)
		}
	}
	again.tryPairs()
	fit := slices.DeleteFunc(again.fit, func(t *trial) bool { return !isRenewed(t) })
	return slices.DeleteFunc(slices.Clone(fit), func(t *trial) bool { return t.isTooCoarse(aside, fit) })
}

// isTooCoarse reports whether an id's repeats differ in what is rather their id, as the payments of one order or customer do.
func (t *trial) isTooCoarse(aside []*field, rivals []*trial) bool {
	changing := t.changing(aside)
	hasMessageID := slices.ContainsFunc(changing, func(f *field) bool { return f.role.namesMessage() })
	return slices.ContainsFunc(changing, func(f *field) bool {
		isKept := slices.ContainsFunc(rivals, func(rival *trial) bool { return rival.id == f })
		switch {
		case isKept && f.rank() >= t.id.rank():
			return true
		case len(changing) == 1:
			return false
		case t.id.role == roleThing:
			return f.role == roleDeclared || (f.role == roleNamed || f.role == roleID) && !f.isInEnvelope()
		}
		// Beside the message's own id, a ticket_id says what the message is about.
		return hasMessageID && f.role == roleNamed && !f.isInEnvelope()
	})
}

// mayBeStable asks less of an id than trySingles does. Otherwise the advice would be the fresh field alone, under which an
// audit finds no duplicate.
func (j *judge) mayBeStable(t *trial) bool {
	if t.conflicts*10 > t.repeats { // a few senders may have used an id twice
		return false
	}
	ofField, ofTrial := j.faultOfField(t.id).Code, j.faultOf(t).Code
	hasManyAttempts := ofTrial == "unclear" && t.id.role >= roleNamed
	// An outbox has aggregate_id, and its relay tries again soon. A customer who pays the same price days later is no repeat.
	repeatsSoon := len(t.apart) == 0 || t.apart[len(t.apart)/2] <= time.Hour.Milliseconds()
	mayBeID := ofField == "" || ofField == "thing" && repeatsSoon || t.id.role >= roleNamed && ofField == "chance"
	return mayBeID && (ofTrial == "" || hasManyAttempts)
}

// putFirst makes a trial the suggestion. A warning against its id remains only for the conflicts that the trial still has.
func (j *judge) putFirst(stable *trial) {
	j.fit = slices.Insert(j.fit, 0, stable)
	j.conflicting = slices.DeleteFunc(j.conflicting, func(t *trial) bool {
		return len(stable.parts()) == 1 && slices.Contains(j.Twins(stable.id.Column), t.id.Column)
	})
	if stable.conflicts > 0 {
		j.conflicting = append(j.conflicting, stable)
	}
}

// lookalikes returns the finding, for the advice.
func (j *judge) lookalikes() *Lookalikes {
	if j.fresh == nil {
		return nil
	}
	l := &Lookalikes{Records: j.fresh.lookalikes, Random: j.fresh.Part, also: partsOf(j.fresh.also)}
	if j.fresh.stable != nil {
		l.Stable = j.fresh.stable.identity()
	}
	return l
}

// Lookalikes are records that equal an earlier one but for times, traces, a random field, and what changes with it.
type Lookalikes struct {
	Records int    `json:"records"`
	Stable  string `json:"stable"` // their id if they are duplicates; empty if they share none
	Random  string `json:"random"` // the field in which they differ

	also []string // other fields of an attempt, in which they may differ too
}

func (l *Lookalikes) text() string {
	parts := fields.Some(append([]string{l.Random}, l.also...))
	text := fmt.Sprintf("%d records may be duplicates: each equals an earlier one, but for times and %s. Only you can know:\n", l.Records, parts)
	if l.Stable != "" {
		text += fmt.Sprintf("  - the id is %s if the sender makes a new %s at each attempt; its rule comes first, since the other would stop none of them\n",
			fields.Short(l.Stable), fields.Short(l.Random))
	} else {
		text += fmt.Sprintf("  - if the sender makes a new %s at each attempt, let it take an id from its data instead\n", fields.Short(l.Random))
	}
	return text + fmt.Sprintf("  - the id is %s if these records are events of their own", fields.Short(l.Random))
}
