package suggest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

const (
	minMessages  = 20  // with fewer, nothing is suggested
	manyMessages = 100 // with fewer, there is a doubt
	maxKinds     = 64  // values of a field such as an event's type
	// How many fields are tried as an id, and as the first and the second part of a pair.
	maxSingles, maxFirsts, maxSeconds = 48, 8, 24
)

// judge holds what Judge has found out so far.
type judge struct {
	*Sample
	all       []field
	byTime    []row
	withValue int // records that are not tombstones
	contents  int // how many different contents there are
	advice    *Advice

	fit, conflicting []*trial
	fresh            *freshField // may be nil
}

// Judge finds out what identifies the messages of a sample. window is the default window of rules.
func Judge(s *Sample, window time.Duration) *Advice {
	j := newJudge(s)
	j.trySingles()
	j.tryPairs()
	slices.SortStableFunc(j.fit, j.better)
	if len(j.fit) == 0 {
		j.tryWithContent()
	}
	j.tryFresh()
	return j.advise(window)
}

func newJudge(s *Sample) *judge {
	j := &judge{Sample: s, all: fieldsOf(s), advice: newAdvice(s)}
	contents := make(map[uint64]bool)
	for i := range s.Rows {
		r := row{&s.Rows[i], &s.origins[i]}
		j.byTime = append(j.byTime, r)
		contents[r.Content+r.Scope] = true
		j.withValue += number(!r.Tombstone)
	}
	j.contents = len(contents)
	slices.SortStableFunc(j.byTime, func(a, b row) int { return cmp.Compare(a.time, b.time) })
	return j
}

func (j *judge) isCompacted() bool { return strings.Contains(j.Cleanup, "compact") }

// isCommon reports whether enough records have something for it to be the topic's id. A topic may
// have a few formats.
func (j *judge) isCommon(rows int) bool { return rows*3 >= j.withValue }

// coversAll reports whether nearly all records have the id.
func (j *judge) coversAll(t *trial) bool { return t.withValue*100 >= j.withValue*95 }

// choose returns up to limit fields that match. Those with the best names come first.
func (j *judge) choose(limit int, matches func(*field) bool, by func(*field) role) (chosen []*field) {
	for i := range j.all {
		if f := &j.all[i]; f.distinct > 0 && matches(f) {
			chosen = append(chosen, f)
		}
	}
	slices.SortStableFunc(chosen, func(a, b *field) int { return cmp.Or(cmp.Compare(by(b), by(a)), cmp.Compare(b.Rows, a.Rows)) })
	return chosen[:min(len(chosen), limit)]
}

func (j *judge) trySingles() {
	for _, f := range j.choose(maxSingles, (*field).looksLikeID, (*field).rank) {
		t := j.try(&trial{id: f})
		if t.conflicts > 0 {
			j.conflicting = append(j.conflicting, t)
		} else if why := cmp.Or(j.faultOfField(f), j.faultOf(t)); why.Text != "" {
			j.refuse(f, why)
		} else {
			j.fit = append(j.fit, t)
		}
	}
	// These fields are mentioned because a user might take them for an id.
	isUnique := func(f *field) bool { return !f.looksLikeID() && !f.IsContainer() && f.distinct*100 >= j.contents*95 }
	for _, f := range j.choose(maxSingles, isUnique, (*field).rank) {
		j.refuse(f, j.faultOfField(f))
	}
}

func (j *judge) refuse(f *field, why Remark) {
	j.advice.Refused = append(j.advice.Refused, Refused{Identity: f.Part, Remark: why})
}

// faultOfField returns why a field is not an id by itself, although it may be unique in the sample.
func (j *judge) faultOfField(f *field) Remark {
	switch {
	case f.role == roleTrace:
		return Remark{"trace", "belongs to a trace: a repeat gets a new one, and several messages can share one"}
	case f.role == roleTime, f.shape == fields.Time:
		return Remark{"time", "is a time: two messages can have the same, and a repeat may get a new one"}
	case f.role == roleCounter, f.shape == fields.Integer && f.Counts() && !f.looksLikeID():
		return Remark{"counter", "looks like a counter: it can start again, and a repeat may get a new value"}
	case f.role == roleDigest:
		return Remark{"digest", "looks like a checksum or a secret, which two messages can share"}
	case f.role == roleThing:
		return Remark{"thing", "names something that can have more messages later"}
	case f.role == roleHalf:
		return Remark{"needs_source", "is unique only together with the event's source"}
	case !f.looksLikeID(), !f.hasShapeOfID():
		return Remark{"chance", "does not look like an id, and may be unique by chance"}
	case !f.role.namesMessage() && f.mayBeUniqueByChance():
		return Remark{"chance", "has numbers that lie far apart, and may be unique by chance"}
	}
	return Remark{}
}

// faultOf returns why a trial without conflicts proves too little.
func (j *judge) faultOf(t *trial) Remark {
	switch {
	case !j.isCommon(t.withValue):
		return Remark{"rare", fmt.Sprintf("is in only %d of %d records", t.covered, len(j.Rows))}
	case t.distinct < minMessages:
		return Remark{"few", fmt.Sprintf("has too few different values to tell: %d", t.distinct)}
	case t.distinct*10 < t.covered && !t.id.role.namesMessage():
		return Remark{"few", fmt.Sprintf("has only %d different values in %d records", t.distinct, t.covered)}
	case t.unequal*10 > t.covered*7:
		return Remark{"unclear", "repeats in most records, which differ in " + fields.Some(t.differences.Parts(fields.InTimes)) + "; nothing shows that they are one message"}
	case j.isCompacted() && t.second == nil && t.id.isRecordKey():
		return Remark{"compacted", "is the record key of a compacted topic, so all updates have the same"}
	}
	return Remark{}
}

// tryPairs looks for a second field, such as an event type, that tells apart the few messages with
// the same id.
func (j *judge) tryPairs() {
	seconds := j.choose(maxSeconds, j.canBeSecond, func(f *field) role { return role(number(f.role == roleKind)) })
	firsts := slices.DeleteFunc(slices.Clone(j.conflicting), func(t *trial) bool { return !j.canBeFirst(t.id) })
	for _, first := range firsts[:min(len(firsts), maxFirsts)] {
		var fit []*trial
		for _, second := range seconds {
			if second == first.id || slices.Contains(j.Ignored, second.Column) {
				continue
			}
			t := j.try(&trial{id: first.id, second: second})
			if t.conflicts > 0 || j.faultOf(t).Text != "" || j.pairEvidence(t) < beyondChance || !t.canBeWritten() {
				continue
			}
			fit = append(fit, t)
			if j.coversAll(t) {
				break
			}
		}
		if len(fit) > 0 {
			j.fit = append(j.fit, slices.MinFunc(fit, j.better))
		}
	}
}

func (j *judge) canBeFirst(f *field) bool {
	hasFewMessages := f.distinct >= 10 && f.distinct*20 >= f.Rows
	return j.isCommon(f.Rows) && f.hasShapeOfID() && hasFewMessages && f.role != roleThing && f.role != roleHalf
}

func (j *judge) canBeSecond(f *field) bool {
	switch {
	case f.distinct < 2, !j.isCommon(f.Rows), f.shape == fields.Time, f.shape == fields.Fraction, f.shape == fields.Message:
		return false
	case f.role == roleKind:
		return true
	case f.role == roleUnnamed:
		return f.distinct <= maxKinds
	}
	return f.role == roleOther && f.distinct <= maxKinds && (f.shape == fields.Word || f.shape == fields.Code)
}

// tryWithContent tries ids that a few other messages share. With +content, only equal ones are left out.
func (j *judge) tryWithContent() {
	for _, first := range j.conflicting {
		if first.id.role >= roleID && first.conflicts*20 <= first.covered && j.faultOfField(first.id).Text == "" {
			t := j.try(&trial{id: first.id, withContent: true})
			if t.conflicts == 0 && t.repeats > 0 && j.faultOf(t).Text == "" && t.canBeWritten() {
				j.fit = append(j.fit, t)
			}
		}
	}
}

// better compares two trials, so that the better one sorts first.
func (j *judge) better(a, b *trial) int {
	signs := func(t *trial) []int {
		return []int{
			number(j.coversAll(t)), number(t.repeats > 0), int(t.id.rank()), number(t.second == nil),
			t.covered, t.repeats, number(t.id.shape == fields.Random),
		}
	}
	return slices.Compare(signs(b), signs(a))
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (t *trial) parts() []string {
	switch {
	case t.second != nil:
		return []string{t.id.Part, t.second.Part}
	case t.withContent:
		return []string{t.id.Part, "content"}
	}
	return append([]string{t.id.Part}, partsOf(t.signs)...)
}

func partsOf(all []*field) (parts []string) {
	for _, f := range all {
		parts = append(parts, f.Part)
	}
	return parts
}

func (t *trial) identity() string { return strings.Join(t.parts(), "+") }

// canBeWritten reports whether a rule can have both parts. It can't read two formats.
func (t *trial) canBeWritten() bool {
	id, err := identity.Parse(t.identity())
	return err == nil && slices.Equal(id.Parts(), t.parts())
}
