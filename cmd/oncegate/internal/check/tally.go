package check

import (
	"cmp"
	"context"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/audit/fields"
	"github.com/oncegate/oncegate/internal/identity"
)

// tally counts the ids in the records of one topic. It keeps none of their content.
type tally struct {
	Sample
	id       *identity.Identity
	window   time.Duration
	reader   identity.Reader
	seed     maphash.Seed
	contents map[uint64]uint64 // by id
	lacks    map[string]int
	names    fields.Common // of the records without an id

	table fields.Table // the records that a rule applies to
	rows  []row
}

// row is a record that has an id, and is in no transaction.
type row struct {
	number int // in the table
	id     uint64
	time   int64 // milliseconds
}

func newTally(rule *Rule, plan *Plan, topic string) *tally {
	return &tally{
		Sample:   Sample{Topic: topic, Names: []string{}},
		id:       rule.Identity,
		window:   cmp.Or(rule.Window, plan.Window),
		reader:   identity.Reader{Registry: plan.Registry, Topic: topic},
		seed:     maphash.MakeSeed(),
		contents: make(map[uint64]uint64),
		lacks:    make(map[string]int),
		table:    fields.Table{Deliveries: rule.Deliveries},
	}
}

func (t *tally) add(ctx context.Context, r *identity.Record, transactional bool) error {
	rawID, lack, err := t.reader.Read(ctx, t.id, r)
	switch {
	case err != nil:
		return err
	case r.Value == nil && lack.Why == identity.NoValue: // a tombstone says nothing about a rule that reads values
		return nil
	}
	t.Records++
	if transactional {
		t.InTransactions++
	}
	if lack.Why != identity.Found {
		t.addLacking(ctx, r, lack)
		return nil
	}
	t.WithID++
	id := maphash.Bytes(t.seed, rawID)
	if r.Value != nil {
		t.countConflict(id, r)
	}
	if !transactional {
		parts, _ := t.reader.Candidates(ctx, r) // after an error, the value is compared as a whole
		t.rows = append(t.rows, row{len(t.table.Rows), id, r.Timestamp})
		t.table.Add(r, parts)
	}
	return nil
}

func (t *tally) addLacking(ctx context.Context, r *identity.Record, lack identity.Lack) {
	t.lacks[printable(lack.String())]++
	if t.WithID > 0 {
		return
	}
	parts, _ := t.reader.Candidates(ctx, r) // after an error, only the headers
	t.names.Add(parts)
}

func (t *tally) countConflict(id uint64, r *identity.Record) {
	content := maphash.Comparable(t.seed, [2]uint64{maphash.Bytes(t.seed, r.Key), maphash.Bytes(t.seed, r.Value)})
	if first, known := t.contents[id]; !known {
		t.contents[id] = content
	} else if first != content {
		t.Conflicts++
	}
}

// enforce finds the records that the rule would skip, and compares each with its original.
func (t *tally) enforce() {
	slices.SortStableFunc(t.rows, func(a, b row) int { return cmp.Compare(a.time, b.time) })
	stored, found := make(map[[2]uint64]row), make(fields.Differences)
	for _, r := range t.rows {
		repeat := &t.table.Rows[r.number]
		id := [2]uint64{r.id, repeat.Scope}
		first, known := stored[id]
		if !known || first.time > 0 && r.time-first.time > t.window.Milliseconds() {
			stored[id] = r
			continue
		}
		t.Repeats++
		original := &t.table.Rows[first.number]
		if original.Content != repeat.Content {
			t.otherContent++
		}
		switch t.table.Compare(original, repeat, found) {
		case fields.InTimes:
			t.Retimed++
		case fields.InMore:
			t.Different++
			if original.Content == repeat.Content {
				t.otherHeaders++
			}
		}
	}
	if t.Different > 0 {
		t.DifferIn = found.Parts(fields.InMore)
	} else {
		t.DifferIn = found.Parts(fields.InTimes)
	}
	t.DifferIn = t.DifferIn[:min(len(t.DifferIn), maxNames)]
}

// sample returns the counts. It must be called only once.
func (t *tally) sample() Sample {
	t.enforce()
	s := t.Sample
	for _, lack := range slices.Sorted(maps.Keys(t.lacks)) {
		if t.lacks[lack] > t.lacks[s.Lack] {
			s.Lack = lack
		}
	}
	if s.WithID == 0 {
		for _, part := range t.names.Parts() {
			s.Names = append(s.Names, printable(part))
		}
	}
	return s
}
