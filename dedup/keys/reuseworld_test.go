package keys

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/model"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// reuseCase describes a world with one idempotent producer. Its Oncegate keeps keys only in memory,
// and is killed. Each letter is a record; capitals have no key.
type reuseCase struct {
	batches []string
	others  string // keys that somebody else stores, at any time
	meddler string // keys that somebody else sends while they are pending, one by one
	kills   int
	lives   bool // a process that was given up goes on with the batches that it has
	joins   bool // a process may join the batches that wait
	bug     loanBug
}

type loanBug int

const (
	noLoanBug       loanBug = iota
	ownProducer             // Oncegate writes with a producer id of its own
	notRecalled             // the keys of the producer's last batches are not read
	staleNext               // a batch that lands between the question and the read is overlooked
	noDoubt                 // a success counts for a batch that is out of step
	onlyClaimed             // of a joined batch in the log, only the claimed keys are learnt
	joinedAstray            // a joined batch whose first part is stored gets a producer id of Oncegate's
	joinedOutOfStep         // a joined batch is the first to leave out a record
	joinedInPieces          // somebody else fills the slot of a joined batch with a later part
	notMet                  // it is overlooked that an earlier process has filled the producer's first slot
)

type reuseWorld struct {
	reuseCase
	partition world // only its log and what was sent
	processes []*process
	told      int // batches for which the producer has its success
	ids       int64
}

// process is an Oncegate. The last one has the producer's connection.
type process struct {
	table   *Table
	batch   int   // the one that it works on; it has answered those before
	more    int   // how many batches are joined to that one
	from    int64 // the length of the log when it began
	asked   *ProducerState
	verdict *Verdict
}

const lent = 1 // the producer's id

func (c reuseCase) start() *reuseWorld {
	return &reuseWorld{reuseCase: c, processes: []*process{{table: NewTable(NewWindow(16))}}, ids: lent}
}

func (w *reuseWorld) own(p *process) Slot {
	return Slot{ProducerID: lent, From: p.from, First: int32(len(strings.Join(w.batches[:p.batch], "")))}
}

func (w *reuseWorld) words(p *process) string {
	return strings.Join(w.batches[p.batch:][:1+p.more], "")
}

func (w *reuseWorld) records(p *process) []Record { return stamped(w.words(p), w.own(p).First) }

func (w *reuseWorld) actions() (all []model.Action) {
	add := func(help bool, a model.Action, do func()) {
		a.Harmful, a.Do = !help, do
		all = append(all, a)
	}
	for _, a := range w.partition.sent {
		if w.partition.arriveOnly(a) == len(w.partition.log) {
			add(true, say("%s arrives at sequence %d", a.words, a.slot.First), func() { w.partition.arrive(a) })
		}
	}
	for i, p := range w.processes {
		if p.batch < len(w.batches) {
			add(true, say("process %d takes a step with %s", i, w.batches[p.batch]), func() { w.step(p) })
		}
		if next := p.batch + p.more + 1; w.joins && next < len(w.batches) && p.verdict == nil && p.asked == nil {
			if all := w.words(p) + w.batches[next]; all == strings.ToLower(all) {
				add(false, say("process %d joins %s", i, w.batches[next]), func() { p.more++ })
			}
		}
	}
	last := w.processes[len(w.processes)-1]
	if w.told < last.batch {
		add(true, say("the producer gets its success for %s", w.batches[w.told]), func() { w.told++ })
	}
	if w.others != "" {
		add(true, say("somebody else sends %s", w.others[:1]), func() { w.storeForOther(last) })
	}
	if w.meddler != "" && last.table.pending.get(stamped(w.meddler[:1], 0)[0].Key) != nil {
		add(false, say("somebody else writes %s into its slot", w.meddler[:1]), func() { w.meddle(last) })
	}
	if w.kills > 0 && w.told < len(w.batches) {
		add(false, say("the producer goes on through another process"), func() {
			if w.kills--; !w.lives {
				w.processes = nil
			}
			w.processes = append(w.processes, &process{table: NewTable(NewWindow(16)), batch: w.told, from: int64(len(w.partition.log))})
		})
	}
	return all
}

// storeForOther stores a record of another client, unless its key is known.
func (w *reuseWorld) storeForOther(p *process) {
	record := stamped(w.others[:1], 0)
	if p.table.countNew(record, false) > 0 {
		v := p.table.Submit(record, Slot{})
		w.partition.log = append(w.partition.log, entryOf{words: w.others[:1]})
		p.table.Acknowledged(&v, record, -1)
	}
	w.others = w.others[1:]
}

// meddle writes a record of another client into the slot in which its key is pending.
func (w *reuseWorld) meddle(p *process) {
	words := w.meddler[:1]
	v := p.table.Submit(stamped(words, 0), Slot{})
	if other, write := v.Joined(stamped(words, 0)); other != nil && w.bug != joinedInPieces {
		words = written(string(other), &Verdict{Write: write})
	}
	w.partition.send(attemptFor(&v, words))
	w.meddler = w.meddler[1:]
}

// state returns what the log has of the producer.
func (w *reuseWorld) state() (state ProducerState) {
	for _, e := range w.partition.log {
		if e.slot.ProducerID == lent {
			state.Known, state.Next = true, e.last()+1
			state.Batches = append(state.Batches, Logged{Next: state.Next, Records: stamped(e.words, e.slot.First)})
		}
	}
	return state
}

// step does what the proxy does between two waits for the broker.
func (w *reuseWorld) step(p *process) {
	switch {
	case p.asked != nil:
		state := *p.asked
		if state.Batches = nil; state.Known && w.bug != notRecalled {
			state.Batches = w.state().Batches
		}
		p.table.Told(w.own(p), state)
		if l := p.table.reusedProducerOf(w.own(p)); w.bug == staleNext && state.Known {
			l.next = state.Next
		} else if w.bug == noDoubt {
			l.contested = 0
		}
		p.asked = nil
	case p.verdict != nil:
		w.answer(p)
	default:
		w.decide(p)
	}
}

func (w *reuseWorld) decide(p *process) {
	v, lacks := Verdict{}, LacksSlot
	if w.bug != ownProducer {
		v, lacks = p.table.Borrow(w.records(p), w.own(p), 0, 0)
	}
	switch lacks {
	case LacksState:
		p.asked = new(w.state())
		return
	case LacksSlot:
		if p.more > 0 && p.table.CheckReuse(w.own(p)) && w.bug != joinedAstray {
			p.more = 0
			return
		}
		w.ids++
		v = p.table.Submit(w.records(p), Slot{ProducerID: w.ids})
	}
	if v.Claim == nil {
		p.batch, p.more = p.batch+1+p.more, 0
		return
	}
	if p.more > 0 && v.LeavesStep(w.own(p).First) && w.bug != joinedOutOfStep {
		p.table.Refused(v.Claim)
		p.more = 0
		return
	}
	if p.more > 0 {
		v.KeepJoined([]byte(w.words(p)))
	}
	p.verdict = &v
	w.partition.send(attemptFor(&v, written(w.words(p), &v)))
}

// attemptFor returns what the broker gets for a verdict.
func attemptFor(v *Verdict, words string) attempt {
	return attempt{Slot{ProducerID: v.Claim.Slot.ProducerID, First: v.Claim.Slot.First}, words}
}

func (w *reuseWorld) answer(p *process) {
	v := p.verdict
	p.verdict = nil
	at := w.partition.arrive(attemptFor(v, written(w.words(p), v)))
	if at >= 0 && v.Sure {
		if p.table.Acknowledged(v, w.records(p), -1); w.bug != notMet {
			v.Claim.LiesAt(int64(at))
		}
		return
	}
	p.table.Taken(v.Claim)
	switch i := slices.IndexFunc(w.partition.log, func(e entryOf) bool { return e.slot == attemptFor(v, "").slot }); {
	case i < 0:
		p.table.Found(v.Claim, nil, -1)
	case w.bug == onlyClaimed:
		p.table.Found(v.Claim, marksOf(w.partition.log[i].words), -1)
	default:
		p.table.Holds(v.Claim, stamped(w.partition.log[i].words, v.Claim.Slot.First), -1)
	}
}

// fault compares the log with what Kafka alone would have of the producer. mayRepeat are the letters
// for which less is promised.
func (w *reuseWorld) fault(mayRepeat string) string {
	all, own := "", ""
	for _, e := range w.partition.log {
		if all += e.words; e.slot.ProducerID != 0 {
			own += e.words
		}
	}
	meant, told := strings.Join(w.batches, ""), strings.Join(w.batches[:w.told], "")
	for r := range strings.SplitSeq(meant, "") {
		owed := strings.Count(told, r)
		if r >= "a" {
			owed = min(owed, 1)
		}
		if strings.Count(all, r) < owed {
			return r + " was answered as stored, and is lost"
		}
		if n := strings.Count(own, r); n > strings.Count(meant, r) && !strings.Contains(mayRepeat, r) {
			return fmt.Sprintf("%s is stored %d times", r, n)
		}
	}
	return ""
}

func (w *reuseWorld) key() string {
	var underWay []string
	for _, a := range w.partition.sent {
		underWay = append(underWay, fmt.Sprint(a.slot.ProducerID, a.slot.First, a.words))
	}
	slices.Sort(underWay)
	text := fmt.Append(nil, w.others, w.meddler, w.kills, w.told, underWay)
	for _, e := range w.partition.log {
		text = fmt.Append(text, e.slot.ProducerID, e.slot.First, e.words, ";")
	}
	for _, p := range w.processes {
		known := make(map[Key]bool)
		p.table.stored.Each(0, func(key Key, _ Place) { known[key] = true })
		text = fmt.Append(text, "|", p.batch, p.more, p.from, known)
		for l := range maps.Values(p.table.reused) { // there is only one
			text = fmt.Append(text, *l)
		}
		if p.asked != nil {
			text = fmt.Append(text, "asked", p.asked.Next)
		}
		if p.verdict != nil {
			text = fmt.Append(text, p.verdict.Write, p.verdict.Sure, p.verdict.Claim.Slot.ProducerID)
		}
	}
	return string(text)
}

func (c reuseCase) check(mayRepeat string) model.Result {
	return model.Check[*reuseWorld]{
		Start: c.start, Actions: (*reuseWorld).actions, Key: (*reuseWorld).key, Most: 200_000,
		Fault: func(w *reuseWorld) string { return w.fault(mayRepeat) },
		Done:  func(w *reuseWorld) bool { return w.told == len(w.batches) },
	}.Run()
}

// Kills lose no record of an idempotent producer, and store none twice. Less is promised for records
// without a key once a record was left out, and while two processes write. A kill also loses the keys
// that others have stored. The retry of such a repeat may need a producer id of Oncegate's, so it can
// be stored once more after each kill.
func TestModelCheckOfLoans_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for name, c := range map[string]struct {
		reuseCase
		mayRepeat string
	}{
		"nothing is left out":                    {reuseCase{batches: []string{"aX", "X", "X"}, kills: 2}, ""},
		"the producer repeats a key":             {reuseCase{batches: []string{"a", "ab", "c"}, kills: 2}, ""},
		"somebody else has a key":                {reuseCase{batches: []string{"a", "bc", "d"}, others: "b", kills: 1}, ""},
		"equal records behind one that is known": {reuseCase{batches: []string{"a", "bX", "X"}, others: "b", kills: 1}, "X"},
		"somebody else has a key, two kills":     {reuseCase{batches: []string{"a", "bc", "d"}, others: "b", kills: 2}, "b"},
		"equal records behind it, two kills":     {reuseCase{batches: []string{"a", "bX", "X"}, others: "b", kills: 2}, "bX"},
		"joined: nothing is left out":            {reuseCase{batches: []string{"a", "b", "c", "X"}, kills: 2, joins: true}, ""},
		"joined: the producer repeats a key":     {reuseCase{batches: []string{"a", "ab", "c"}, kills: 2, joins: true}, ""},
		"joined: somebody else has a key":        {reuseCase{batches: []string{"a", "bc", "d"}, others: "b", kills: 1, joins: true}, ""},
		"joined: two kills":                      {reuseCase{batches: []string{"a", "bc", "d"}, others: "b", kills: 2, joins: true}, "b"},
		"joined: two processes write":            {reuseCase{batches: []string{"a", "b", "c"}, others: "b", kills: 1, lives: true, joins: true}, "abc"},
		"a whole batch is left out":              {reuseCase{batches: []string{"a", "b", "c"}, others: "b", kills: 1}, ""},
		"somebody else fills a slot":             {reuseCase{batches: []string{"abc", "d"}, meddler: "b", kills: 2}, ""},
		"joined: somebody else fills a slot":     {reuseCase{batches: []string{"a", "b", "c"}, meddler: "a", others: "b", kills: 1, joins: true}, ""},
		"joined: a slot gets its second key":     {reuseCase{batches: []string{"ab", "c"}, meddler: "b", kills: 2, joins: true}, ""},
		"two processes write":                    {reuseCase{batches: []string{"a", "b", "c"}, others: "b", kills: 1, lives: true}, "abc"},
	} {
		if large := c.joins && c.others != "" && (c.kills > 1 || c.lives || c.meddler != ""); large && !*full {
			continue
		}
		r := c.check(c.mayRepeat)
		if t.Logf("%s: %v", name, r); !r.All {
			t.Fail()
		}
	}
}

func TestModelCheckOfLoansFindsPlantedBugs_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for name, c := range map[string]struct {
		reuseCase
		mayRepeat string
	}{
		"a producer id of Oncegate's":                      {reuseCase{batches: []string{"a"}, kills: 1, bug: ownProducer}, ""},
		"the last batches are not read":                    {reuseCase{batches: []string{"a", "ab"}, kills: 1, bug: notRecalled}, ""},
		"the other parts of a joined batch are not learnt": {reuseCase{batches: []string{"a", "b", "c"}, kills: 1, joins: true, bug: onlyClaimed}, ""},
		"a joined batch leaves the producer's id":          {reuseCase{batches: []string{"a", "b", "c"}, others: "a", kills: 2, joins: true, bug: joinedAstray}, "a"},
		"a joined batch leaves the step":                   {reuseCase{batches: []string{"a", "bc", "d"}, others: "b", kills: 1, joins: true, bug: joinedOutOfStep}, "b"},
		"a later part fills a joined batch's slot":         {reuseCase{batches: []string{"a", "b"}, meddler: "b", kills: 1, joins: true, bug: joinedInPieces}, "ab"},
		"an earlier process is overlooked":                 {reuseCase{batches: []string{"a", "b", "c"}, others: "b", kills: 1, bug: notMet}, "b"},
		"a late batch is overlooked":                       {reuseCase{batches: []string{"a", "X", "X"}, kills: 1, bug: staleNext}, "X"},
		"a success out of step is enough":                  {reuseCase{batches: []string{"a", "b", "c"}, others: "b", kills: 1, bug: noDoubt}, "abc"},
	} {
		r := c.check(c.mayRepeat)
		if t.Logf("%s: %v", name, r); r.Fault == "" {
			t.Errorf("%s: not found", name)
		}
	}
}
