// Package restore puts messages from a dead-letter topic back into their own topic.
//
// The dead letters include true repeats, and copies of messages that are stored. Only an id can tell these from
// the messages that a wrong rule has left out. So the topic is searched for the letters' ids first.
//
// If the rule is right, but a sender has given two messages the same id, the parts that the rule compares tell them apart.
// The id and these parts together then serve as the id.
package restore

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"strings"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/store/deadletter"
)

// Job says what is put back.
type Job struct {
	Letters, Topic *audit.Topic
	// By says what makes a message unique. If it is nil, every letter of the topic is put back.
	By *records.Identity
	// Rule is the identity of the topic's rule, if that is known and has compare=. Window is that rule's.
	Rule   *records.Identity
	Window time.Duration
	// LastValueCounts is set if the topic's rule has precaution=on. Then no letter may replace a newer value of its record
	// key, as on a compacted topic.
	LastValueCounts bool
	// OnlyConflicts puts back the letters that differ from their originals under Rule, and no others. By must be Rule.
	OnlyConflicts bool
	// OnRepeats is called before anything is written, if By would put back letters that the rule takes for equal to another
	// message. It may be nil.
	OnRepeats func(count int)
	// Show is called at the end for each conflict that is put back. It may be nil.
	Show func(*Conflict) error
	// Send writes messages to the topic, in their order.
	Send func([]deadletter.Message) error

	rules map[string]*records.Identity // by Letter.Rule; nil for one that can't be read
	seen  identity.PartSet             // the parts of Rule.Compare that a message has
}

// Result counts the messages of the dead-letter topic.
type Result struct {
	Restored  int // put back
	WithoutID int // those of them that have no id
	Known     int // the topic or an earlier letter has their id
	Different int // those of Known that equal no message in the topic
	Undecided int // those of Different that a rule with the job's own identity has left out
	Overtaken int // those of Known that came after a letter which is put back for their record key, on a compacted topic
	Outdated  int // the topic is compacted, and their record key may have a later message
	Orphaned  int // only conflicts are put back, and the topic lacks their original, or the two can't be compared
	Noted     int // those of Orphaned whose header says that they differ from their original
	Misplaced int // they name a partition that the topic does not have
	Foreign   int // they belong to other topics, or Oncegate has not written them

	Deleted int64 // Kafka has deleted them from the dead-letter topic; they may have belonged to any topic

	Unseen []string // the parts of the rule's compare= that no message has
}

// letters returns how many letters the topic has.
func (r *Result) letters() int { return r.Restored + r.Known + r.Outdated + r.Orphaned + r.Misplaced }

// sendBytes is about how much is written at once.
const sendBytes = 4 << 20

// Run does the job. After an error, the result says how much was done.
func (j *Job) Run(ctx context.Context) (Result, error) {
	c := j.newChooser()
	if j.By != nil {
		if err := j.survey(ctx, c); err != nil {
			return Result{}, err
		}
	}
	if j.By != nil && !j.OnlyConflicts && j.OnRepeats != nil {
		if err := j.warnOfRepeats(ctx, c.clone()); err != nil {
			return Result{}, err
		}
	}
	var done, current Result
	var conflicts []*Conflict
	var pending []deadletter.Message
	size := 0
	flush := func() error {
		if err := j.Send(pending); err != nil {
			return fmt.Errorf("writing to %s: %w", j.Topic.Name, err)
		}
		done = current
		pending = pending[:0]
		size = 0
		return nil
	}
	foreign, err := j.eachLetter(ctx, func(l *deadletter.Letter, m message) error {
		if !j.hasPartition(l) {
			current.Misplaced++
			return nil
		}
		switch c.choose(m) {
		case overtaken:
			current.Overtaken++
			fallthrough
		case known:
			current.Known++
			if c.differs(m) {
				current.Different++
				if identityOf(l.Rule) == j.By.Parts {
					current.Undecided++
				}
			}
			return nil
		case outdated:
			current.Outdated++
			return nil
		case orphaned:
			current.Orphaned++
			if l.Differs {
				current.Noted++
			}
			return nil
		}
		if j.OnlyConflicts && j.Show != nil {
			conflicts = append(conflicts, newConflict(l, m))
		}
		current.Restored++
		if j.By != nil && !m.hasID() {
			current.WithoutID++
		}
		pending = append(pending, deadletter.Message{Record: l.Record, Partition: l.Partition})
		size += pending[len(pending)-1].Size()
		if size < sendBytes {
			return nil
		}
		return flush()
	})
	current.Foreign = foreign
	if err == nil {
		err = flush()
	}
	if err == nil && done.letters() == 0 {
		err = j.explainNoLetters(ctx, foreign)
	}
	if err == nil && j.OnlyConflicts {
		done.Unseen, err = j.unseenParts()
	}
	if err == nil && len(conflicts) > 0 {
		err = j.show(ctx, conflicts)
	}
	done.Deleted = j.Letters.Moved()
	for _, r := range j.Letters.Ranges {
		done.Deleted += r.LogStart
	}
	return done, err
}

func (j *Job) keepsLastValues() bool { return j.LastValueCounts || j.Topic.Compacted() }

func (j *Job) newChooser() *chooser {
	c := newChooser(j.keepsLastValues(), j.By != nil && j.By.OnlyKeyOrContent() && !j.OnlyConflicts)
	if j.OnlyConflicts {
		var whole []int32
		for _, r := range j.Topic.Ranges {
			if r.LogStart == 0 {
				whole = append(whole, r.Partition)
			}
		}
		c.originals = newOriginals(j.Topic.Compacted(), j.Window.Milliseconds(), whole)
	}
	return c
}

// warnOfRepeats calls OnRepeats if c would put back repeats.
func (j *Job) warnOfRepeats(ctx context.Context, c *chooser) error {
	count := 0
	_, err := j.eachLetter(ctx, func(l *deadletter.Letter, m message) error {
		isRepeat := !l.Differs // without the rule, only the letter knows
		if m.isComparable() {
			isRepeat = c.hasCompared[m.compared]
		}
		if j.hasPartition(l) && c.choose(m) == restored && isRepeat {
			count++
		}
		return nil
	})
	if err == nil && count > 0 {
		j.OnRepeats(count)
	}
	return err
}

// survey tells c which of the letters' ids and record keys the topic has.
func (j *Job) survey(ctx context.Context, c *chooser) error {
	letters, withID := 0, 0
	_, err := j.eachLetter(ctx, func(l *deadletter.Letter, m message) error {
		if !j.hasPartition(l) {
			return nil
		}
		c.expect(m)
		letters++
		if m.hasID() {
			withID++
		}
		return nil
	})
	switch {
	case err != nil, letters == 0:
		return err
	case withID == 0:
		return ErrNoIDs
	}
	return j.eachStored(ctx, func(_ *audit.Entry, m message) { c.stored(m) })
}

// eachStored calls f for the committed messages of the topic.
func (j *Job) eachStored(ctx context.Context, f func(*audit.Entry, message)) error {
	for b, err := range j.Topic.Batches(ctx) {
		if err != nil {
			return err
		}
		if b.Aborted || b.Open {
			continue
		}
		all := make([]identity.Record, len(b.Entries))
		for i := range all {
			all[i] = b.Entries[i].Record()
		}
		read, err := j.read(ctx, all)
		if err != nil {
			return err
		}
		byRule, err := j.readByRules(ctx, all)
		if err != nil {
			return err
		}
		for i, m := range read {
			m.timestamp, m.at = b.Entries[i].Timestamp, place{b.Partition, b.Entries[i].Offset}
			for _, ids := range byRule {
				m.ruleIDs = append(m.ruleIDs, ids[i].Key)
			}
			f(&b.Entries[i], m)
		}
	}
	return ctx.Err()
}

// ErrNoIDs means that the identity fits none of the letters. Nothing is put back then.
var ErrNoIDs = errors.New("none of the dead letters has such an id")

// eachLetter calls f for the topic's letters, in their order. It returns the number of other messages.
func (j *Job) eachLetter(ctx context.Context, f func(*deadletter.Letter, message) error) (foreign int, err error) {
	for b, err := range j.Letters.Batches(ctx) {
		if err != nil {
			return foreign, err
		}
		var letters []deadletter.Letter
		var all []identity.Record
		for i := range b.Entries {
			l, ok := deadletter.Unwrap(b.Entries[i].Record())
			if !ok || l.Topic != j.Topic.Name || b.Aborted || b.Open {
				foreign++
				continue
			}
			letters = append(letters, l)
			all = append(all, l.Record)
			j.noteRule(l.Rule)
		}
		byRule, err := j.readByRules(ctx, all)
		if err != nil {
			return foreign, err
		}
		read, err := j.read(ctx, all)
		for i := 0; err == nil && i < len(read); i++ {
			if ids := byRule[letters[i].Rule]; ids != nil && ids[i].Key != (keys.Key{}) {
				read[i].ruleIDs = [][2]uint64{ids[i].Key}
			}
			read[i].at = place{letters[i].FirstPartition, letters[i].FirstOffset}
			err = f(&letters[i], read[i])
		}
		if err != nil {
			return foreign, err
		}
	}
	return foreign, ctx.Err()
}

// hasPartition reports whether the topic has a letter's partition.
func (j *Job) hasPartition(l *deadletter.Letter) bool {
	return l.Partition >= 0 && int(l.Partition) < len(j.Topic.Ranges)
}

// noteRule adds a letter's rule to those whose ids are read. They matter only on a compacted topic.
func (j *Job) noteRule(rule string) {
	if _, noted := j.rules[rule]; noted || j.By == nil || j.OnlyConflicts || !j.keepsLastValues() {
		return
	}
	if j.rules == nil {
		j.rules = make(map[string]*records.Identity)
	}
	j.rules[rule] = nil
	parts, err := identity.Parse(identityOf(rule))
	if err == nil && (j.By.Registry != nil || !parts.NeedsRegistry()) {
		id := *j.By
		id.By = records.ByParts
		id.Parts = parts.String()
		j.rules[rule] = &id
	}
}

// identityOf returns the identity in a letter's rule.
func identityOf(rule string) string {
	_, text, _ := strings.Cut(rule, " ")
	return text
}

// readByRules returns the ids of some records under each rule.
func (j *Job) readByRules(ctx context.Context, all []identity.Record) (map[string][]keys.Record, error) {
	byRule := make(map[string][]keys.Record)
	for rule, id := range j.rules {
		if id == nil {
			continue
		}
		got, err := records.Assemble(all).ReadKeys(ctx, id)
		if err != nil {
			return nil, err
		}
		byRule[rule] = got.Records
	}
	return byRule, nil
}

// read returns what the chooser needs of some records. Ids are read as a rule reads them.
func (j *Job) read(ctx context.Context, all []identity.Record) ([]message, error) {
	read := make([]message, len(all))
	if j.By == nil {
		return read, nil
	}
	for i, r := range all {
		read[i] = message{content: contentOf(&r), recordKey: string(r.Key), timestamp: r.Timestamp}
	}
	if err := j.readCompared(ctx, all, read); err != nil || j.OnlyConflicts {
		return read, err
	}
	got, err := records.Assemble(all).ReadKeys(ctx, j.By)
	if err != nil {
		return nil, err
	}
	for i := range read {
		read[i].id = got.Records[i].Key
	}
	return read, nil
}

var seed = maphash.MakeSeed()

// contentOf returns a digest of a message's record key, value and headers.
func contentOf(r *identity.Record) uint64 {
	pair := func(before uint64, a, b []byte) uint64 {
		return maphash.Comparable(seed, [...]uint64{before, maphash.Bytes(seed, a), maphash.Bytes(seed, b)})
	}
	sum := pair(0, r.Key, r.Value)
	for _, h := range r.Headers {
		sum = pair(sum, h.Name, h.Value)
	}
	return sum
}
