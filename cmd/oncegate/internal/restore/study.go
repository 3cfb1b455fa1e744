package restore

import (
	"context"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// This file finds the originals and the evidence for the conflicts that are shown. Only the topic tells which these are. But nearly
// always they are the open ones, so those are studied during the first reading. Only a wrong guess needs a second one.

// study looks for the originals and the twins of some letters while the topic is read.
type study struct {
	*shown
	byID         map[[2]uint64][]*Conflict // by the rule's id
	twins        *twinSearch
	sampledBytes int // of the repeats' originals
}

// guessShown adds a letter to those that are likely to be shown.
func (j *Job) guessShown(guess *shown, l *Letter, m message) {
	switch {
	case j.Show == nil:
	case l.IsOpen && (j.named == nil || isIn(j.named, l.At)):
		guess.addConflict(l, m)
	case !l.MarkedConflict && m.decided == "":
		guess.addRepeat(l, m)
	}
}

// newStudy returns nil if there is no conflict to show.
func (j *Job) newStudy(ctx context.Context, c *chooser, letters *shown) (s *study, err error) {
	if len(letters.conflicts) == 0 {
		return nil, nil
	}
	s = &study{shown: letters, byID: make(map[[2]uint64][]*Conflict)}
	for _, one := range s.conflicts {
		one.Later = Evidence{First: []Twin{}, since: c.firstSent(one.read)}
	}
	for _, one := range slices.Concat(s.conflicts, s.repeats) {
		if one.read.isComparable() {
			s.byID[one.read.ruleIDs[0]] = append(s.byID[one.read.ruleIDs[0]], one)
		}
	}
	if s.twins, err = j.newTwinSearch(s.conflicts); err != nil {
		return nil, err
	}
	return s, j.searchLetters(ctx, s.twins)
}

// searchLetters gives a search all marked letters, whatever the job selects. And any repeat since its first conflict can show that
// the log has gone back.
func (j *Job) searchLetters(ctx context.Context, twins *twinSearch) error {
	marked, err := j.markedIn(ctx, j.allLetters)
	if err != nil {
		return err
	}
	all := *j
	all.IDs, all.Since, all.selects = nil, time.Time{}, func(l *Letter) bool { return l.MarkedConflict }
	_, err = all.eachLetter(ctx, marked, nil, func(l *Letter, m message) error {
		j.losses.Expect(ctx, l)
		return twins.seeLetter(ctx, l, m)
	})
	if err != nil {
		return err
	}
	recent, err := j.allLetters.Since(ctx, twins.earliest)
	if err != nil {
		return err
	}
	all.selects = func(l *Letter) bool {
		const maxPlaces = 100_000 // limits the memory; an offset beyond the end of the log needs none
		if l.Time >= twins.earliest && (len(j.losses.named) < maxPlaces || j.losses.isBeyondEnd(l)) {
			j.losses.Expect(ctx, l)
		}
		return false
	}
	_, err = all.eachLetter(ctx, recent, nil, nil)
	return err
}

// seeOriginal takes each committed message that may have the id of a letter.
func (s *study) seeOriginal(e *audit.Entry, m message) {
	if !m.isComparable() {
		return
	}
	for _, one := range s.byID[m.ruleIDs[0]] {
		isNamed, isEarlier := one.read.at == m.at, e.Place().Compare(one.StoredAt) < 0
		hasNamed := one.read.at == place{one.StoredAt.Partition, one.StoredAt.Offset}
		if one.Stored != nil && !isNamed && (hasNamed || !isEarlier) || one.isSample && s.sampledBytes > maxRepeatBytes {
			continue
		}
		one.Stored, one.StoredAt = new(e.Record()).Clone(), e.Place()
		one.Stored.Timestamp = e.Timestamp
		if one.isSample {
			s.sampledBytes += one.Stored.Bytes()
		}
	}
}

// findings returns what the study has found for each of some conflicts, or nil if it lacks one.
func (s *study) findings(conflicts []*Conflict) (found []*Conflict) {
	if s == nil {
		return nil
	}
	byPlace := make(map[audit.Place]*Conflict)
	for _, one := range s.conflicts {
		byPlace[one.At] = one
	}
	for _, one := range conflicts {
		if byPlace[one.At] == nil {
			return nil
		}
		found = append(found, byPlace[one.At])
	}
	return found
}

// show passes each conflict to Show, with its original and its evidence. It returns the parts that tell some repeats from their
// originals. If the rule has a wrong id, the right one is among them.
func (j *Job) show(ctx context.Context, c *chooser, letters *shown) (apart []string, err error) {
	if len(letters.conflicts) == 0 {
		return nil, nil
	}
	s := j.study
	found := s.findings(letters.conflicts)
	if found == nil {
		if s, err = j.studyAgain(ctx, c, letters); err != nil {
			return nil, err
		}
		found = letters.conflicts
	}
	s.twins.finish(c.originals.oldest)
	for i, one := range letters.conflicts {
		one.Stored, one.StoredAt, one.Later = found[i].Stored, found[i].StoredAt, found[i].Later
		if !one.HasOriginal {
			one.Stored = nil
		}
	}
	if j.BeforeShow != nil {
		j.BeforeShow(j.overviewOf(ctx, letters))
	}
	for _, one := range letters.conflicts {
		if err := j.Show(one); err != nil {
			return nil, err
		}
	}
	return j.partsApart(ctx, c, s.repeats), nil
}

// studyAgain reads the topic once more.
func (j *Job) studyAgain(ctx context.Context, c *chooser, letters *shown) (*study, error) {
	s, err := j.newStudy(ctx, c, letters)
	if err != nil {
		return nil, err
	}
	again := *j
	again.OnStored = nil
	return s, again.eachStored(ctx, j.reach, newChooser(false, false), s, func(*audit.Entry) {})
}

func (j *Job) partsApart(ctx context.Context, c *chooser, repeats []*Conflict) (parts []string) {
	for _, one := range repeats {
		if one.Stored == nil || !c.isStored[one.read.id] || !c.hasOriginal(one.read) {
			continue
		}
		reader := identity.Reader{Registry: j.Rule.Registry, Topic: j.Topic.Name}
		original, _ := fields.OutlineOf(ctx, &reader, one.Stored) // after an error, no field is named
		repeat, _ := fields.OutlineOf(ctx, &reader, &one.Record)
		parts = append(parts, original.Apart(repeat)...)
	}
	slices.Sort(parts)
	return slices.Compact(parts)
}
