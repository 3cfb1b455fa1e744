package ledger

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

const window = 100

// record is a flagged letter, or a decision.
type record struct {
	Place
	time       int64
	fields     map[string]string
	outcome    Outcome // "" for a letter
	isInferred bool
	made       Terms
}

var seed = maphash.MakeSeed()

func (r *record) under(t Terms) string {
	if t.Identity == "" {
		return fmt.Sprint(r.fields)
	}
	text := r.fields[t.Identity]
	for _, part := range t.Compare {
		text += " " + r.fields[part]
	}
	return text
}

func (r *record) letterFor(l *Ledger) Letter {
	letter := Letter{Place: r.Place, Time: r.time, Topic: "payments"}
	for _, terms := range l.Terms() {
		letter.Keys = append(letter.Keys, Key{maphash.String(seed, r.under(terms)), maphash.String(seed, r.under(terms)+".")})
	}
	return letter
}

// feed gives a ledger the records of a log from an index on, and then all further passes. It returns their number.
func feed(l *Ledger, log []record, from int) (passes int) {
	for ; ; from, passes = 0, passes+1 {
		for _, r := range log[from:] {
			if r.outcome == "" {
				l.AddLetter(r.letterFor(l))
			} else {
				l.AddDecision(Decision{Letter: r.letterFor(l), Outcome: r.outcome, IsInferred: r.isInferred}, r.made)
			}
		}
		if !l.NextPass() {
			return passes
		}
	}
}

// Each dialogue has a log as its input, a record on a line: PLACE TIME KIND FIELD=VALUE... A decision's kind is its outcome, or
// "found" for an inferred one. Its field "under" has its rule, if that is not the current one. The window is 100.
func TestDialogues(t *testing.T) {
	termsIn := func(text string) Terms {
		id, compare, _ := strings.Cut(text, ":")
		return Terms{Identity: id, Compare: strings.Split(compare, "+")}
	}
	datadriven.RunTest(t, "testdata/open.txt", func(t *testing.T, d *datadriven.TestData) string {
		var rule string
		d.ScanArgs(t, "rule", &rule)
		var log []record
		for line := range strings.Lines(d.Input) {
			r := record{fields: make(map[string]string)}
			if _, err := fmt.Sscanf(line, "%d/%d %d %s", &r.Partition, &r.Offset, &r.time, &r.outcome); err != nil {
				t.Fatal(err)
			}
			for _, word := range strings.Fields(line)[3:] {
				name, value, _ := strings.Cut(word, "=")
				r.fields[name] = value
			}
			r.made = termsIn(cmp.Or(r.fields["under"], rule))
			delete(r.fields, "under")
			switch r.outcome {
			case "letter":
				r.outcome = ""
			case "found":
				r.outcome, r.isInferred = Stored, true
			}
			log = append(log, r)
		}
		l := New(termsIn(rule), window, 0)
		feed(l, log, 0)
		out := fmt.Sprintln("open:", l.Tally().Open)
		for _, r := range log {
			if d := l.Of(r.letterFor(l)).Decision; r.outcome == "" && d != nil {
				out += fmt.Sprintf("%d/%d %s\n", r.Partition, r.Offset, d.Outcome)
			}
		}
		return out
	})
}

// countPlainly is the rule without any economy. In its logs, the times rise.
func countPlainly(current Terms, log []record) int {
	open := make(map[string]bool)
	for _, l := range log {
		covers := func(d record) bool {
			reopens := func(r record) bool {
				return r.outcome == Reopened && r.time > d.time && r.under(current) == d.under(current)
			}
			if d.outcome == "" || d.under(current) != l.under(current) || d.under(d.made) != l.under(d.made) || l.time > d.time+window {
				return false
			}
			closes := d.outcome == Dismissed || d.outcome == Stored && (!d.isInferred || d.made.includes(current))
			return closes && !slices.ContainsFunc(log, reopens)
		}
		if l.outcome == "" && !slices.ContainsFunc(log, covers) {
			open[l.under(current)] = true
		}
	}
	return len(open)
}

func TestASmallLedgerThatGoesOnCountsAsAPlainReading(t *testing.T) {
	rules := []Terms{
		{Identity: "id", Compare: []string{"a"}}, {Identity: "id", Compare: []string{"a", "b"}},
		{Identity: "id", Compare: []string{"b"}}, {Identity: "b", Compare: []string{"a"}},
	}
	for n := range uint64(120) {
		dice := rand.New(rand.NewPCG(n, 0))
		current := rules[n%4]
		l := New(current, window, []int{1, 3, 12}[n%3])
		var log []record
		for step := range int64(70) {
			r := record{Place: Place{dice.Int32N(2), step}, time: 7 * step, isInferred: dice.IntN(2) == 0, made: rules[dice.IntN(4)]}
			r.fields = map[string]string{"id": fmt.Sprint(dice.IntN(4)), "a": fmt.Sprint(dice.IntN(2)), "b": fmt.Sprint(dice.IntN(2))}
			r.outcome = []Outcome{"", "", "", Stored, Dismissed, Reopened}[dice.IntN(6)]
			if dice.IntN(10) == 0 {
				start := Place{r.Partition, step / 2}
				log = slices.DeleteFunc(log, func(r record) bool { return r.Partition == start.Partition && r.Offset < start.Offset })
				l.DropBefore(start)
			}
			if dice.IntN(10) == 0 {
				l.Rest()
			}
			log = append(log, r)
			feed(l, log, len(log)-1)
			if got, want := l.Tally().Open, countPlainly(current, log); got != want {
				t.Fatalf("seed %d, step %d: %d are open, want %d", n, step, got, want)
			}
		}
	}
}

func TestAFloodIsCountedInOnePassAndEndsWithItsLastDecision(t *testing.T) {
	const count, limit = 5 * MaxCount, 4 * MaxCount
	rule := Terms{Identity: "id"}
	var log []record
	for n := range 2 * count {
		log = append(log, record{Place: Place{0, int64(n)}, fields: map[string]string{"id": fmt.Sprint(n % count)}, made: rule})
		if n >= count {
			log[n].outcome = Stored
		}
	}
	l, from := New(rule, window, limit), 0
	for _, step := range []struct{ end, open int }{{count, MaxCount + 1}, {count + 1, MaxCount + 1}, {2*count - 1, 1}, {2 * count, 0}} {
		passes := feed(l, log[:step.end], from)
		if l.Tally().Open != step.open || l.size > limit || step.open > MaxCount && passes > 0 {
			t.Errorf("after %d records: %d are open and %d in memory, with %d further passes", step.end, l.Tally().Open, l.size, passes)
		}
		from = step.end
	}
}

// The rule may have changed since the decisions.
func TestADecidedStormTakesTwoPassesAndThenNone(t *testing.T) {
	const count, limit = 10 * MaxCount, 2 * MaxCount
	rule := Terms{Identity: "id"}
	for _, made := range []Terms{rule, {Identity: "id", Compare: []string{"sent"}}} {
		var log []record
		add := func(id int, outcome Outcome) {
			log = append(log, record{Place: Place{0, int64(len(log))}, fields: map[string]string{"id": fmt.Sprint(id)}, outcome: outcome, made: made})
		}
		for _, outcome := range []Outcome{"", Dismissed} {
			for id := range count {
				add(id, outcome)
			}
		}
		l := New(rule, window, limit)
		if passes := feed(l, log, 0); passes > 2 || l.Tally().Open != 0 {
			t.Errorf("a start finds %d open ones, with %d further passes", l.Tally().Open, passes)
		}
		for n, id := range []int{7, count + 1, 8, count + 2} { // retries, and new ones
			add(id, "")
			if passes := feed(l, log, len(log)-1); passes > 0 || l.Tally().Open != (n+1)/2 {
				t.Errorf("after letter %d, %d are open, with %d further passes", id, l.Tally().Open, passes)
			}
		}
	}
}

func TestEndlessRetriesTakeNoMemory(t *testing.T) {
	l := New(Terms{Identity: "id"}, window, 10)
	for n := range int64(1000) {
		l.AddLetter(Letter{Place: Place{0, n}, Time: -n / 3 % 50, Keys: []Key{{1}}})
	}
	if l.NextPass() || l.size > 2 || l.Tally().Open != 1 {
		t.Errorf("%d letters are kept: %+v", l.size, l.Tally())
	}
}

func TestATrailStaysSmallAndKeepsEachMark(t *testing.T) {
	var trail Trail
	for n := range int64(500) {
		trail.Add(n * n * 10)
	}
	for n := range int64(500) {
		if rest := trail.From(n * n * 10); len(rest) == 0 || rest[0][0] != n*n*10 || len(rest) > maxSpans {
			t.Fatalf("mark %d: %v", n, rest)
		}
	}
}
