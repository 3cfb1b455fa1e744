package suggest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/identity"
)

const (
	leastMessages = 20  // with fewer, nothing is suggested
	manyMessages  = 100 // with fewer, there is a doubt
	mostKinds     = 64  // values of a field such as an event's type
	// So many fields are tried as an id, and as the first and the second part of a pair.
	mostSingles, mostFirsts, mostSeconds = 48, 8, 24
)

// judge holds what Judge has found out so far.
type judge struct {
	*Sample
	fields   []field
	byTime   []*row
	valued   int // records that are no tombstones
	contents int // different ones
	advice   *Advice

	fit, conflicting []*trial
}

// Judge says what identifies the messages of a sample. window is what a rule has by default.
func Judge(s *Sample, window time.Duration) *Advice {
	j := newJudge(s)
	j.trySingles()
	j.tryPairs()
	slices.SortStableFunc(j.fit, j.better)
	if len(j.fit) == 0 {
		j.tryWithContent()
	}
	return j.advise(window)
}

func newJudge(s *Sample) *judge {
	j := &judge{Sample: s, fields: fieldsOf(s), advice: newAdvice(s)}
	contents := make(map[uint64]bool)
	for i := range s.rows {
		r := &s.rows[i]
		j.byTime = append(j.byTime, r)
		if contents[r.content+r.scope] = true; !r.tombstone {
			j.valued++
		}
	}
	j.contents = len(contents)
	slices.SortStableFunc(j.byTime, func(a, b *row) int { return cmp.Compare(a.time, b.time) })
	return j
}

func (j *judge) isCompacted() bool { return strings.Contains(j.Cleanup, "compact") }

// isCommon reports whether enough records have something for it to be the topic's id. A topic may
// have a few formats.
func (j *judge) isCommon(rows int) bool { return rows*3 >= j.valued }

// coversAll reports whether nearly all records have the id.
func (j *judge) coversAll(t *trial) bool { return t.valued*100 >= j.valued*95 }

// choose returns up to most fields for which is returns true. Those with the best names come first.
func (j *judge) choose(most int, is func(*field) bool, by func(*field) role) (chosen []*field) {
	for i := range j.fields {
		if f := &j.fields[i]; f.distinct > 0 && is(f) {
			chosen = append(chosen, f)
		}
	}
	slices.SortStableFunc(chosen, func(a, b *field) int { return cmp.Or(cmp.Compare(by(b), by(a)), cmp.Compare(b.rows, a.rows)) })
	return chosen[:min(len(chosen), most)]
}

func (j *judge) trySingles() {
	for _, f := range j.choose(mostSingles, (*field).looksLikeID, (*field).rank) {
		t := j.try(&trial{id: f})
		if t.conflicts > 0 {
			j.conflicting = append(j.conflicting, t)
		} else if why := cmp.Or(j.faultOfField(f), j.faultOf(t)); why.Text != "" {
			j.refuse(f, why)
		} else {
			j.fit = append(j.fit, t)
		}
	}
	// These are named because they look like an answer.
	isUnique := func(f *field) bool { return !f.looksLikeID() && !f.isContainer() && f.distinct*100 >= j.contents*95 }
	for _, f := range j.choose(mostSingles, isUnique, (*field).rank) {
		j.refuse(f, j.faultOfField(f))
	}
}

func (j *judge) refuse(f *field, why Remark) {
	j.advice.Refused = append(j.advice.Refused, Refused{Identity: f.part, Remark: why})
}

// faultOfField says why a field is no id by itself, though it may be unique in the sample.
func (j *judge) faultOfField(f *field) Remark {
	switch {
	case f.role == roleTrace:
		return Remark{"trace", "belongs to a trace: a repeat gets a new one, and several messages can share one"}
	case f.role == roleTime, f.shape == shapeTime:
		return Remark{"time", "is a time: two messages can have the same, and a repeat may get a new one"}
	case f.role == roleCounter, f.role == roleAttempt, f.shape == shapeInteger && f.counts() && !f.looksLikeID():
		return Remark{"counter", "looks like a counter: it can start again, and a repeat may get a new value"}
	case f.role == roleDigest:
		return Remark{"digest", "looks like a checksum or a secret, which two messages can share"}
	case f.role == roleThing:
		return Remark{"thing", "names something that can have more messages later"}
	case f.role == roleHalf:
		return Remark{"needs_source", "is unique only together with the event's source"}
	case !f.looksLikeID(), !f.hasShapeOfID():
		return Remark{"chance", "does not look like an id, and may be unique by chance"}
	case !f.role.isSure() && f.numbersByChance():
		return Remark{"chance", "has numbers that lie far apart, and may be unique by chance"}
	}
	return Remark{}
}

// faultOf says why a trial without conflicts shows too little.
func (j *judge) faultOf(t *trial) Remark {
	sure := t.id.role.isSure()
	switch {
	case !j.isCommon(t.valued):
		return Remark{"rare", fmt.Sprintf("is in only %d of %d records", t.covered, len(j.rows))}
	case t.distinct < leastMessages:
		return Remark{"few", fmt.Sprintf("has too few different values to tell: %d", t.distinct)}
	case !sure && t.distinct*10 < t.covered:
		return Remark{"few", fmt.Sprintf("has only %d different values in %d records", t.distinct, t.covered)}
	case !sure && t.worst() >= byTime && (t.repeats*10 > t.covered*7 || t.id.role < roleID && !j.hasWitness(t)):
		return Remark{"unclear", "repeats in records that differ in " + some(t.differing(byTime)) + ", and nothing shows that they are one message"}
	case j.isCompacted() && t.id.kind == identity.KindRecordKey && t.second == nil:
		return Remark{"compacted", "is not enforced on a compacted topic, where updates have the same record key"}
	case j.isCompacted() && !sure && !j.changesWithUpdates(t):
		return Remark{"compacted", "may be unique only because compaction has removed the updates"}
	}
	return Remark{}
}

// hasWitness reports whether repeats agree in a field that tells messages apart, such as an amount.
// A copy of the id is no such field.
func (j *judge) hasWitness(t *trial) bool {
	for i := range j.fields {
		f := &j.fields[i]
		isCopy := f.looksLikeID() && f.distinct == t.id.distinct
		if f != t.second && !isCopy && f.distinct >= 10 && j.isCommon(f.rows) && f.excuse(t.id) == noExcuse {
			return true
		}
	}
	return false
}

// changesWithUpdates reports whether some record keys have several ids.
func (j *judge) changesWithUpdates(t *trial) bool {
	recordKey, updates := j.byPart["record-key"], 0
	last := make(map[cell]key)
	for i := 0; i < len(j.rows) && recordKey != nil; i++ {
		r := &j.rows[i]
		of, hasKey := r.get(recordKey)
		if k, ok := t.keyOf(r); ok && hasKey && r.scope == 0 {
			if before, known := last[of]; known && before != k {
				updates++
			}
			last[of] = k
		}
	}
	return updates >= leastMessages
}

// tryPairs looks for a second part for each id that several messages share.
func (j *judge) tryPairs() {
	seconds := j.choose(mostSeconds, j.canBeSecond, func(f *field) role {
		return map[role]role{roleKind: 3, roleCounter: 2, roleThing: 1}[f.role]
	})
	tried := 0
	for _, first := range j.conflicting {
		id := first.id
		if !j.isCommon(id.rows) || !id.hasShapeOfID() && id.role != roleThing || id.role == roleHalf {
			continue
		}
		if tried++; tried > mostFirsts {
			return
		}
		var fit []*trial
		for _, second := range seconds {
			// Only a counter tells the many messages of a thing apart.
			if second == id || second.role != roleCounter && (id.role == roleThing || id.distinct < 10 || id.distinct*20 < id.rows) {
				continue
			}
			t := j.try(&trial{id: id, second: second})
			if t.conflicts == 0 && j.faultOf(t).Text == "" && j.pairEvidence(t) >= beyondChance && t.canBeWritten() {
				if fit = append(fit, t); j.coversAll(t) {
					break
				}
			}
		}
		if len(fit) > 0 {
			j.fit = append(j.fit, slices.MinFunc(fit, j.better))
		}
	}
}

func (j *judge) canBeSecond(f *field) bool {
	switch {
	case f.distinct < 2, !j.isCommon(f.rows), f.shape == shapeTime, f.shape == shapeFraction, f.shape == shapeMessage:
		return false
	case f.role == roleCounter, f.role == roleThing, f.role == roleNamed, f.role == roleKind:
		return true
	case f.role == roleUnnamed:
		return f.distinct <= mostKinds
	}
	return f.role == roleOther && f.distinct <= mostKinds && (f.shape == shapeWord || f.shape == shapeCode)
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

// better puts the better of two trials first.
func (j *judge) better(a, b *trial) int {
	marks := func(t *trial) []int {
		return []int{
			number(j.coversAll(t)), number(t.repeats > 0), int(t.id.rank()), number(t.second == nil),
			t.covered, t.repeats, number(t.id.shape == shapeRandom),
		}
	}
	return slices.Compare(marks(b), marks(a))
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
		return []string{t.id.part, t.second.part}
	case t.withContent:
		return []string{t.id.part, "content"}
	}
	return []string{t.id.part}
}

func (t *trial) identity() string { return strings.Join(t.parts(), "+") }

// canBeWritten reports whether a rule can have both parts. It can't read two formats.
func (t *trial) canBeWritten() bool {
	id, err := identity.Parse(t.identity())
	return err == nil && slices.Equal(id.Parts(), t.parts())
}
