package restore

import (
	"context"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// This file reads the two topics, and turns their records into messages for the chooser.

// Letter is a dead letter of the job's topic. Its bytes are valid only during the call that gets it.
type Letter struct {
	deadletter.Letter
	At audit.Place // in the dead-letter topic
	// Time is its timestamp there. With LogAppendTime, that is when it was skipped. Otherwise it is the message's own.
	Time int64
	ID   idtext.Match // if the job has IDs

	Original Deletion // only in Review
	IsLost   bool     // Kafka has lost its original; see Losses

	Standing ledger.Standing
	IsOpen   bool // it is marked, and no decision covers it
	// With OnlyConflicts, these are set for a conflict that the topic lacks.
	IsSettled bool // a decision explains that
	Waits     bool // it needs a decision
}

// passed counts the messages of the dead-letter topic that a job does not judge.
type passed struct{ foreign, unselected int }

// sent returns the earlier of a letter's own timestamp and that in the dead-letter topic.
func (l *Letter) sent() int64 {
	if l.Timestamp > 0 {
		return min(l.Time, l.Timestamp)
	}
	return l.Time
}

func recordsOf(letters []Letter) []identity.Record {
	all := make([]identity.Record, len(letters))
	for i := range letters {
		all[i] = letters[i].Record
	}
	return all
}

// eachBatch reads a part of one of the two topics, and shows the progress.
func (j *Job) eachBatch(ctx context.Context, part *audit.Topic, f func(*audit.Batch) error) error {
	progress := func(*audit.Batch) {}
	if j.Progress != nil {
		progress = j.Progress(part)
	}
	for b, err := range part.Batches(ctx) {
		if err != nil {
			return err
		}
		progress(b)
		if err := f(b); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// eachLetter calls f for the letters that the job selects in a part of Letters, in their order. It tells c of those before Since.
func (j *Job) eachLetter(ctx context.Context, part *audit.Topic, c *chooser, f func(*Letter, message) error) (others passed, err error) {
	err = j.eachBatch(ctx, part, func(b *audit.Batch) error {
		letters, err := j.lettersOf(ctx, b, &others)
		if err != nil {
			return err
		}
		read, err := j.readUnlessPlain(ctx, letters)
		if err != nil {
			return err
		}
		for i := range letters {
			if j.isEarly(&letters[i]) {
				others.unselected++
				c.leave(read[i])
				c.remember(read[i])
			} else if err := f(&letters[i], read[i]); err != nil {
				return err
			}
		}
		return nil
	})
	return others, err
}

func (j *Job) isEarly(l *Letter) bool { return !j.Since.IsZero() && l.Time < j.Since.UnixMilli() }

// lettersOf returns the letters in a batch that the job selects. It may return some from before Since.
func (j *Job) lettersOf(ctx context.Context, b *audit.Batch, others *passed) (letters []Letter, err error) {
	for i := range b.Entries {
		e := &b.Entries[i]
		record := e.Record()
		if _, isDecision := deadletter.UnwrapDecision(record); isDecision {
			continue
		}
		l, ok := deadletter.Unwrap(record)
		if !ok || l.Topic != j.Topic.Name || b.Aborted || b.Open {
			others.foreign++
			continue
		}
		id, isSelected, err := j.match(ctx, &l.Record)
		if err != nil {
			return nil, err
		}
		one := Letter{Letter: l, At: e.Place(), Time: e.Timestamp, ID: id}
		isUseless := j.isEarly(&one) && !j.needsEarlyLetters()
		if !isSelected || isUseless || j.OnlyOtherIdentity && !j.hasOtherIdentity(&one) || j.selects != nil && !j.selects(&one) {
			others.unselected++
			continue
		}
		letters = append(letters, one)
		j.noteRule(l.Rule)
	}
	return letters, nil
}

// readUnlessPlain is readLetters, but takes no digests of the plain repeats.
func (j *Job) readUnlessPlain(ctx context.Context, letters []Letter) ([]message, error) {
	if j.isPlainRepeat == nil {
		return j.readLetters(ctx, letters)
	}
	read := make([]message, len(letters))
	for i := range letters {
		if l := &letters[i]; !j.isEarly(l) && j.isPlainRepeat(l) {
			read[i] = message{isPlain: true, recordKey: string(l.Key)}
			continue
		}
		one, err := j.readLetters(ctx, letters[i:i+1])
		if err != nil {
			return nil, err
		}
		read[i] = one[0]
	}
	return read, nil
}

func (j *Job) readLetters(ctx context.Context, letters []Letter) ([]message, error) {
	all := recordsOf(letters)
	byRule, err := j.readByRules(ctx, all)
	if err != nil {
		return nil, err
	}
	read, err := j.read(ctx, all)
	if err != nil {
		return nil, err
	}
	for i := range read {
		l := &letters[i]
		if err := j.readStanding(ctx, l, &read[i]); err != nil {
			return nil, err
		}
		if ids := byRule[l.Rule]; ids != nil && ids[i].Key != (keys.Key{}) {
			read[i].ruleIDs = [][2]uint64{ids[i].Key}
		}
		if j.By != nil && !j.OnlyConflicts { // also one before Since shows that a loss is repaired
			j.losses.Expect(ctx, l)
		}
		l.IsLost = j.By != nil && j.losses.Has(ctx, l)
		read[i].isLost, read[i].sent = l.IsLost, l.sent()
		read[i].at = place{l.FirstPartition, l.FirstOffset}
		read[i].partition, read[i].isMarked, read[i].isNamed = l.Partition, l.MarkedConflict, j.By != nil && j.IDs != nil
		read[i].isOld = j.By != nil && j.IDs == nil && l.Time < j.Now.Add(-j.Window).UnixMilli()
		// Without Since, it may be from an earlier topic of this name.
		read[i].isOld = read[i].isOld && (!l.IsLost || j.Since.IsZero())
		if j.repairsLoss(l) {
			read[i].isOpen, read[i].repeatsExpired = l.IsOpen, !l.MarkedConflict && j.isExpired(l)
		}
	}
	return read, nil
}

// match reports whether a record has one of the job's IDs. Without IDs, each record is selected.
func (j *Job) match(ctx context.Context, r *identity.Record) (id idtext.Match, isSelected bool, err error) {
	if j.IDs == nil {
		return id, true, nil
	}
	id, err = j.IDs.Match(ctx, r)
	return id, id.Typed != "", err
}

// eachStored gives c and a study the committed messages that can matter in a part of the topic. It calls each for all of its
// messages. The study may be nil.
func (j *Job) eachStored(ctx context.Context, part *audit.Topic, c *chooser, s *study, each func(*audit.Entry)) error {
	if s != nil {
		s.twins.beginPart()
	}
	return j.eachBatch(ctx, part, func(b *audit.Batch) error {
		j.losses.See(ctx, b)
		for i := range b.Entries {
			each(&b.Entries[i])
			if s == nil {
				continue
			}
			if err := s.twins.see(ctx, &b.Entries[i]); err != nil {
				return err
			}
		}
		entries, all, err := j.storedOf(ctx, c, b)
		if err != nil {
			return err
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
			m.timestamp, m.at = entries[i].Timestamp, place{b.Partition, entries[i].Offset}
			for _, ids := range byRule {
				m.ruleIDs = append(m.ruleIDs, ids[i].Key)
			}
			c.stored(m)
			if s != nil {
				s.seeOriginal(entries[i], m)
			}
		}
		return nil
	})
}

// storedOf returns the entries of a batch that can matter to c, and their records. A conflict has the id of its original.
// So a search for the conflicts of a few ids needs no digests of the other messages, which would take most of its time.
func (j *Job) storedOf(ctx context.Context, c *chooser, b *audit.Batch) (entries []*audit.Entry, all []identity.Record, err error) {
	var record identity.Record
	for i := range b.Entries {
		e := &b.Entries[i]
		record = e.Record()
		id, isSelected, err := j.match(ctx, &record)
		if err == nil && j.OnStored != nil {
			err = j.OnStored(e, id)
		}
		if err != nil {
			return nil, nil, err
		}
		if !b.Aborted && !b.Open && (isSelected || !j.OnlyConflicts || c.needs(e.Key)) {
			entries = append(entries, e)
			all = append(all, record)
		}
	}
	return entries, all, nil
}

// noteRule prepares the search for a letter's original in a run with --by. The two have the same id under the rule that has
// skipped the letter, but perhaps not under By. So noteRule adds that rule's identity to j.rules, and readByRules then reads
// each message's id under it, too. The entry is nil if the identity is invalid, or needs a Schema Registry that is not set.
func (j *Job) noteRule(rule string) {
	if _, noted := j.rules[rule]; noted || j.By == nil || j.OnlyConflicts {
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

// repairsLoss reports whether a letter is selected only because the log has gone back. The right id has skipped it.
func (j *Job) repairsLoss(l *Letter) bool {
	return j.By != nil && !j.OnlyConflicts && j.IDs == nil && j.losses.hasAny && !j.hasOtherIdentity(l)
}

// hasOtherIdentity reports whether a letter was skipped under another identity than By.
func (j *Job) hasOtherIdentity(l *Letter) bool { return identityOf(l.Rule) != j.By.Parts }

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
	if j.By == nil || len(all) == 0 {
		return read, nil
	}
	for i, r := range all {
		read[i] = message{recordKey: string(r.Key), timestamp: r.Timestamp}
	}
	if err := j.readCompared(ctx, all, read); err != nil || j.OnlyConflicts {
		return read, err
	}
	got, err := records.Assemble(all).ReadKeys(ctx, j.By)
	if err != nil {
		return nil, err
	}
	plain, err := withoutAgain(ctx, j.By, all, got.Records)
	if err != nil {
		return nil, err
	}
	for i := range read {
		read[i].id, read[i].plainID = got.Records[i].Key, plain[i].Key
		read[i].content = ContentOf(&all[i])
	}
	return read, nil
}

// againHeader gives a message another id, so that its sender can get it past the rule. Then its letter is not missing.
const againHeader = "oncegate-again"

// withoutAgain takes some records and their ids, and returns the ids that they would have without againHeader.
func withoutAgain(ctx context.Context, by *records.Identity, all []identity.Record, ids []keys.Record) ([]keys.Record, error) {
	isAgain := func(h identity.Header) bool { return string(h.Name) == againHeader }
	if !slices.ContainsFunc(all, func(r identity.Record) bool { return slices.ContainsFunc(r.Headers, isAgain) }) {
		return ids, nil
	}
	all = slices.Clone(all)
	for i := range all {
		all[i].Headers = slices.DeleteFunc(slices.Clone(all[i].Headers), isAgain)
	}
	got, err := records.Assemble(all).ReadKeys(ctx, by)
	if err != nil {
		return nil, err
	}
	for i, r := range got.Records {
		if r.Key == (keys.Key{}) { // the identity names that very header
			got.Records[i] = ids[i]
		}
	}
	return got.Records, nil
}

var seed = maphash.MakeSeed()

// ContentOf returns a digest of a message's record key, value and headers. It is valid only in this process.
func ContentOf(r *identity.Record) uint64 {
	pair := func(before uint64, a, b []byte) uint64 {
		return maphash.Comparable(seed, [...]uint64{before, maphash.Bytes(seed, a), maphash.Bytes(seed, b)})
	}
	sum := pair(0, r.Key, r.Value)
	for _, h := range r.Headers {
		sum = pair(sum, h.Name, h.Value)
	}
	return sum
}
