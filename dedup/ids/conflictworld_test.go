package ids

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/dedup/turn/ending"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// rival is a record with the id of a, and other content. Both have the same Sum.
const rival = 'f'

// record returns the record that a letter stands for.
func (w *world) record(letter rune) Record {
	r := Record{Fingerprint: fingerprintOf(letter)}
	if letter < 'a' {
		return r
	}
	if r.ID = (ID{uint64(letter), 1}); letter == rival {
		r.ID[0] = 'a'
	}
	if w.bug == shortSum {
		letter = 0
	}
	if w.exact {
		r.Sum, r.LongSum = Exact(uint64(letter) << 16)
	}
	return r
}

func (w *world) records(letters string) (all []Record) {
	for _, letter := range letters {
		all = append(all, w.record(letter))
	}
	return all
}

// closes reports whether a slot may still lose all its writers.
func (w *world) closes() bool { return w.refusals > 0 || w.exact }

// rejections returns for how many writers a conflict may make up. More than one changes no decision here.
func (w *world) rejections() int {
	if w.exact {
		return 1
	}
	return 0
}

// reject handles a verdict with a refusal, as the proxy does. The client gives up the records that
// conflict, and sends the others again.
func (w *world) reject(c *client) {
	refusal := c.verdict.Refusal
	for _, claim := range refusal.Pending {
		n := slices.IndexFunc(w.log[:w.committed], func(e entryOf) bool { return e.slot == claim.Slot })
		switch {
		case n >= 0:
			c.table.Holds(claim, w.records(w.log[n].words), int64(n))
		case w.store != nil && w.close(claim.Slot, w.slots.of(claim.Slot)):
			c.table.Found(claim, nil, -1)
		default:
			continue
		}
		c.verdict.Claim = claim
		w.learn(c)
		if w.store == nil {
			w.decide(c)
			return
		}
		w.giveUp(c) // the proxy claims its ids again; here the client does
		return
	}
	for _, i := range refusal.Records {
		letter := c.batch[i : i+1]
		if slices.ContainsFunc(w.log, func(e entryOf) bool { return strings.Contains(e.words, letter) }) {
			w.wronged = letter
		}
		c.want = strings.Replace(c.want, letter, "", 1)
	}
	w.giveUp(c)
}

// close closes a slot that has no writers, and reports whether it is closed.
func (w *world) close(slot Slot, writers Writers) bool {
	w.count(slot, writers.Close())
	return writers.Close() == Closed
}

// giveUp ends a request that has written nothing into its own slot.
func (w *world) giveUp(c *client) {
	c.verdict.Claim = nil
	w.endTurn(c, ending.GivenUp)
	c.batch, c.unused = "", false
}

// A client gets a success only for its own content, and a true repeat is never refused.
func TestModelCheckOfConflicts_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	worlds := []small{
		{name: "two contents", clients: []string{"a", "f", "a"}, deaths: 1, refusals: 1, leaders: 1},
		{name: "an innocent record", clients: []string{"ba", "bf"}, deaths: 1},
		{name: "two contents in a batch", clients: []string{"af", "f"}, deaths: 1, refusals: 1},
		{name: "shared: two contents", clients: []string{"a", "f"}, shared: true, deaths: 1, refusals: 1, leaders: 1},
		{name: "shared: an innocent record", clients: []string{"a", "bf"}, shared: true, deaths: 1},
	}
	if *full {
		worlds = append(worlds,
			small{name: "shared: two contents in a batch", clients: []string{"af", "f"}, shared: true, deaths: 1, refusals: 1},
			small{name: "shared: another client has the innocent record", clients: []string{"a", "bf", "b"}, shared: true, whole: true},
			small{name: "shared: both have it", clients: []string{"ab", "bf"}, shared: true, deaths: 1})
	}
	for _, s := range worlds {
		s.exact = true
		r := s.check(1_000_000)
		if t.Logf("%s: %v", s.name, r); !r.All {
			t.FailNow()
		}
	}
	for name, s := range map[string]small{
		"conflicts are left out":                           {clients: []string{"a", "f"}},
		"only 16 bits are compared":                        {clients: []string{"a", "f"}, exact: true, bug: shortSum},
		"shared: a pending key has no content":             {clients: []string{"a", "f"}, exact: true, shared: true, bug: blindClaim},
		"shared: keys are set free in a slot that is open": {clients: []string{"baf", "b"}, exact: true, shared: true, whole: true, bug: freedOpen},
	} {
		if r := s.check(100_000); r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
		} else {
			t.Logf("%s: found %v", name, r)
		}
	}
}
