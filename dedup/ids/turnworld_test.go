package ids

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/dedup/turn/ending"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// letterBook is the dead-letter topic, and what the store knows of rivals.
type letterBook struct {
	isOn    bool
	written string    // sorted
	rivals  []attempt // written into the slots of other batches; never changed in place
}

// with returns a sorted set of records with one more.
func with(set string, record byte) string {
	all := append([]byte(set), record)
	slices.Sort(all)
	return string(slices.Compact(all))
}

// endTurn carries out what ending.Of says, as the proxy does.
func (w *world) endTurn(c *client, outcome ending.Outcome) {
	if w.bug == doubtVouches && outcome == ending.InDoubt {
		outcome = ending.Stored
	}
	end, claim := ending.Of(ending.Turn{Outcome: outcome, OwnsSlot: c.ownsSlot}), c.verdict.Claim
	switch news := end.News; {
	case news == ending.MayBeStored:
		w.judgeRecords(c, end)
	case w.store == nil:
		if claim != nil {
			w.table.Refused(claim)
		}
	case news == ending.WillSendNothing && c.unused, news == ending.WasRefusedForGood && c.ownsSlot:
		w.free(c)
	case news == ending.WasRefused, news == ending.WasRefusedForGood:
		w.leave(claim.Slot)
	}
}

// free leaves the client's own slot, and frees its ids if nobody else writes there.
func (w *world) free(c *client) {
	if w.close(c.mine, w.slots.of(c.mine).Leave()) || w.bug == freedOpen {
		for _, r := range c.records {
			w.store.settle(update{id: r.ID, slot: c.mine})
		}
	}
}

// writeLetters writes the letters that are due before a verdict is carried out.
func (w *world) writeLetters(c *client) {
	if !w.letters.isOn {
		return
	}
	var due []int
	for r := range c.verdict.Repeats() {
		due = append(due, r.Index)
	}
	if c.verdict.Claim != nil && !c.ownsSlot {
		due = append(due, c.verdict.Write...)
		w.letters.rivals = append(slices.Clone(w.letters.rivals), c.attempt())
	}
	for _, i := range due {
		if strings.IndexByte(c.safe, c.batch[i]) < 0 {
			w.letters.written = with(w.letters.written, c.batch[i])
		}
	}
}

// judgeRecords notes which records of a turn are surely stored. After a last turn, the others get their letters.
func (w *world) judgeRecords(c *client, end ending.Ending) {
	if !w.letters.isOn {
		return
	}
	for _, i := range c.verdict.Write {
		_, isStored := c.table.Place(c.records[i].ID)
		switch {
		case !end.NeedsLetter(ending.Record{IsStored: isStored, HasRival: w.hasRival(c, i) && w.bug != rivalIgnored}):
			c.safe = with(c.safe, c.batch[i])
		case c.verdict.Last && end.Vouches:
			w.letters.written = with(w.letters.written, c.batch[i])
		}
	}
}

// hasRival reports whether another batch may have written the id of record i into the client's slot. A shared store knows
// only that the slot has a rival.
func (w *world) hasRival(c *client, i int) bool {
	hasID := func(r Record) bool { return r.ID == c.records[i].ID }
	return slices.ContainsFunc(w.letters.rivals, func(a attempt) bool {
		return a.slot == c.verdict.Claim.Slot && (w.store != nil || slices.ContainsFunc(w.records(a.words), hasID))
	})
}

func (d *description) letters() {
	w := d.world
	if !w.letters.isOn {
		return
	}
	d.words(w.letters.written)
	for _, c := range w.clients {
		if c.batch != "" {
			d.words(c.safe)
		}
		if c.batch != "" && !c.claims && c.ownsSlot {
			for _, i := range c.verdict.Write {
				d.flags(w.hasRival(c, i))
			}
		}
		d.words("")
	}
}

// Each content that a client was told is in the log, or among the dead letters.
func TestModelCheckOfDeadLetters_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for _, s := range []small{
		{name: "two contents", clients: []string{"a", "f"}, deaths: 1, refusals: 1, leaders: 1},
		{name: "a rival frees a key", clients: []string{"ba", "b", "f"}, whole: true},
		{name: "several turns", clients: []string{"aXb", "b", "f"}, whole: true},
		{name: "shared: two contents", clients: []string{"a", "f"}, shared: true, deaths: 1, refusals: 1},
		{name: "shared: several turns", clients: []string{"ab", "f"}, shared: true, whole: true, left: "b"},
	} {
		s.letters = true
		r := s.check(1_000_000)
		if t.Logf("%s: %v", s.name, r); !r.All {
			t.FailNow()
		}
	}
	for name, s := range map[string]small{
		"rivals are ignored":                {clients: []string{"a", "f"}, bug: rivalIgnored},
		"shared: rivals are ignored":        {clients: []string{"ab", "f"}, shared: true, whole: true, left: "b", bug: rivalIgnored},
		"a write in doubt counts as stored": {clients: []string{"caXb", "b", "c", "f"}, whole: true, bug: doubtVouches},
	} {
		s.letters = true
		if r := s.check(100_000); r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
		}
	}
}
