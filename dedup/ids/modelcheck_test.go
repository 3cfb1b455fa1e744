package ids

import (
	"flag"
	"testing"

	"github.com/oncegate/oncegate/test/kit/model"
	"github.com/oncegate/oncegate/test/kit/tier"
)

var full = flag.Bool("full", false, "check the whole small worlds instead of a part that takes seconds")

// small describes a world in which few things can happen.
type small struct {
	name                      string
	clients                   []string
	deaths, refusals, leaders int
	failures                  int
	misread                   model.Misread
	bug                       bug
	shared                    bool   // each client has an Oncegate of its own, which may stop at any step; they share a store
	left                      string // with a store: these are pending in a slot that holds only b
	whole, ordered            bool   // as in world
	order                     string // as in world
	apart                     bool   // each client sends to a partition of its own
	letters                   bool   // the rule has dead-letter=
	exact, finals             bool   // as in world
}

func (s small) start() *world {
	w := newWorld(s.clients...)
	w.deaths, w.refusals, w.leaders, w.bug = s.deaths, s.refusals, s.leaders, s.bug
	w.whole, w.ordered, w.failures, w.misread = s.whole, s.ordered, s.failures, s.misread
	w.finals, w.letters.isOn = s.finals, s.letters
	w.exact, w.order = s.exact, s.order
	for i, c := range w.clients {
		if s.apart {
			c.partition = int32(i)
		}
	}
	if s.shared {
		w.store = make(sharedStore)
	}
	if s.left != "" {
		w.leaveBehind(s.left, "b")
	}
	return w
}

// check visits every state that can be reached, but no more than most of them.
func (s small) check(limit int) model.Result {
	return model.Check[*world]{Start: s.start, Actions: (*world).actions, Key: (*world).key, Fault: (*world).fault, Clone: (*world).clone, Done: (*world).done, Most: limit}.Run()
}

// Each id is stored once, whoever sends it and whatever breaks. What a client was told is
// stored. And no client is stuck.
func TestModelCheck_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	worlds := []small{
		{name: "one record, three clients", clients: []string{"a", "a", "a"}, deaths: 1, refusals: 1, leaders: 1},
		{name: "two records, sent in parts", clients: []string{"ab", "b"}, deaths: 1, refusals: 1, leaders: 1},
		{name: "records with and without a key", clients: []string{"aX", "a"}, deaths: 1, refusals: 1},
		{name: "records without a key keep their place", clients: []string{"XaYb"}, order: "XaYb", whole: true, deaths: 1, refusals: 1},
	}
	shared := []small{
		{name: "shared: one record, two clients", clients: []string{"a", "a"}, deaths: 1, refusals: 1, leaders: 1},
		{name: "shared: two records, sent in parts", clients: []string{"ab", "b"}, deaths: 1},
		{name: "shared: a key comes twice in a batch", clients: []string{"aba", "a"}},
		{name: "shared: records without a key keep their place", clients: []string{"XaYb"}, order: "XaYb", whole: true, deaths: 1},
		{name: "shared: the same, beside another slot", clients: []string{"XaYcZ"}, order: "XaYcZ", whole: true, left: "bc"},
		{name: "shared: two equal jobs keep the order", clients: []string{"ab", "ab"}, ordered: true},
		{name: "shared: a refused record comes for another partition", clients: []string{"a", "a"}, apart: true, refusals: 2},
		{name: "shared: a record is refused for good", clients: []string{"a", "a"}, deaths: 1, refusals: 1, finals: true},
	}
	limit := 20_000
	if *full {
		shared = []small{
			{name: "shared: one record, three clients", clients: []string{"a", "a", "a"}, deaths: 1, refusals: 1, leaders: 1},
			{name: "shared: two records, other orders", clients: []string{"ab", "ba"}, deaths: 1, refusals: 1, leaders: 1},
			{name: "shared: two records, then a part", clients: []string{"ab", "b", "a"}, deaths: 1},
			{name: "shared: a key comes twice in a batch", clients: []string{"aba", "a"}, deaths: 1},
			{name: "shared: two equal jobs keep the order", clients: []string{"abc", "abc"}, ordered: true},
			{name: "shared: records without a key, beside another slot", clients: []string{"XaYcZd"}, order: "XaYcZd", whole: true, left: "bc"},
			{name: "shared: two records look the same", clients: []string{"abe", "abe"}, ordered: true},
			{name: "shared: the same, and an Oncegate has died", clients: []string{"abe", "abe"}, whole: true, left: "abe"},
			{name: "shared: a refused record comes for another partition", clients: []string{"a", "a"}, apart: true, deaths: 1, refusals: 2, leaders: 1},
			{name: "shared: a part comes for another partition", clients: []string{"ab", "b"}, apart: true, refusals: 2},
			{name: "shared: records with and without a key", clients: []string{"aX", "a"}, deaths: 1, refusals: 1},
		}
		worlds = []small{
			{name: "one record, three clients", clients: []string{"a", "a", "a"}, deaths: 2, refusals: 2, leaders: 1},
			{name: "two records, other orders", clients: []string{"ab", "ba"}, deaths: 2, refusals: 1, leaders: 1},
			{name: "two records, then a part", clients: []string{"ab", "b", "a"}, deaths: 1, refusals: 1},
			{name: "three records, overlapping", clients: []string{"abc", "cb"}, deaths: 1, refusals: 1},
			{name: "a retry of two batches", clients: []string{"ab", "c", "bc"}, deaths: 1},
			{name: "records with and without a key", clients: []string{"aX", "a"}, deaths: 2, refusals: 1, leaders: 1},
		}
		limit = 1_000_000
	}
	for _, s := range shared {
		s.shared = true
		worlds = append(worlds, s)
	}
	for _, s := range worlds {
		r := s.check(limit)
		t.Logf("%s, %d sessions end, %d refusals, %d leaders lost: %v", s.name, s.deaths, s.refusals, s.leaders, r)
		if !r.All { // a fault, or too many states to tell whether a client is stuck
			t.FailNow()
		}
	}
}

// The model check finds each planted bug.
func TestModelCheckFindsPlantedBugs_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for name, s := range map[string]small{
		"a success for a part is believed":                            {clients: []string{"ab", "b"}, deaths: 1, bug: notRead},
		"out of order is taken for stored":                            {clients: []string{"ab", "b"}, deaths: 1, leaders: 1, bug: takenIsStored},
		"the log is read beyond what all replicas have":               {clients: []string{"ab", "b"}, deaths: 1, leaders: 1, bug: readsAhead},
		"a refused batch sets its keys free":                          {clients: []string{"a", "a"}, refusals: 1, bug: release},
		"a batch in an unknown state gets a new slot":                 {clients: []string{"a"}, deaths: 1, bug: newSlot},
		"a slot is used for other records after a refusal":            {clients: []string{"a", "b"}, refusals: 1, bug: slotAgain},
		"keys count as stored before the broker has said so":          {clients: []string{"a", "a"}, leaders: 1, bug: storedEarly},
		"two batches of one producer id are in flight at once":        {clients: []string{"ab", "c"}, deaths: 1, bug: twoInFlight},
		"a batch is sent without some of the keys it claimed":         {clients: []string{"ab", "b"}, bug: halfSent},
		"shared: the same, as the store's answer was lost":            {clients: []string{"ab", "b"}, shared: true, bug: halfHeard},
		"shared: a claim is sent again after a lost answer":           {clients: []string{"ab", "a"}, shared: true, bug: claimedTwice},
		"shared: a key is claimed for each of its records":            {clients: []string{"aba", "a"}, shared: true, bug: eachRecord},
		"shared: records that look the same are claimed apart":        {clients: []string{"abe", "abe"}, shared: true, whole: true, left: "abe", bug: eachRecord},
		"shared: late news replaces a newer claim":                    {clients: []string{"a", "a"}, shared: true, left: "ab", bug: overwrite},
		"shared: a slot in which keys are pending is reused":          {clients: []string{"ac", "d"}, deaths: 1, shared: true, left: "ab", bug: slotAgain},
		"one refusal sets the keys of a slot with two writers free":   {clients: []string{"a", "a"}, refusals: 1, bug: firstRefusal},
		"shared: a writer is not counted":                             {clients: []string{"a", "a", "a"}, shared: true, apart: true, refusals: 1, bug: notCounted},
		"shared: a closed slot is written into":                       {clients: []string{"a", "a"}, shared: true, apart: true, refusals: 1, bug: intoClosed},
		"shared: a refused slot takes a record for another partition": {clients: []string{"a", "a"}, shared: true, apart: true, refusals: 1, bug: neverClosed},
		"shared: a producer id goes on at the wrong sequence":         {clients: []string{"cdbg", "c"}, shared: true, whole: true, left: "ab", bug: behindOwn},
		"shared: a success for a part is believed":                    {clients: []string{"ab", "b"}, shared: true, bug: notRead},
	} {
		t.Run(name, func(t *testing.T) {
			r := s.check(100_000)
			if r.Fault == "" {
				t.Fatalf("not found in %v", r)
			}
			t.Logf("found %v", r)
		})
	}
}

// The rules hold whichever error follows an append. They no longer hold if one is taken for a refusal.
func TestModelCheckOfErrors_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	s := small{clients: []string{"a", "a"}, refusals: 1, failures: 2}
	r := s.check(100_000)
	if t.Log(r); !r.All {
		t.FailNow()
	}
	for name, m := range model.Misreadings {
		s.misread = m
		if r := s.check(100_000); r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
		} else {
			t.Logf("%s: found %v", name, r)
		}
	}
}
