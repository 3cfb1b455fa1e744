package keys

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/test/model"
	"github.com/oncegate/oncegate/test/tier"
)

// groupCase describes one connection whose requests are decided together, in whatever groups they arrive. To
// the table, a joined batch is a batch, and its parts are a regrouped retry. So the other worlds have the races
// for slots, and this one has what a client sees.
type groupCase struct {
	// requests have one batch each: a digit for the partition, and a letter for each record. Capitals have no
	// id. Kafka refuses "!". rival has the key of a, and other content.
	requests   []string
	idempotent bool
	troubles   int // errors before or after an append
	bug        groupBug
}

type groupBug int

const (
	noGroupBug     groupBug = iota
	errorForAll             // each part gets the refusal of the joined batch
	successForAll           // a part that was put off gets a success
	gapJoined               // batches are joined whatever their sequences
	withoutIDs              // values without ids are joined, though there is no backlog
	overtakes               // a group goes on behind a batch that can't join
	anyFirst                // of two partitions with the same key, the first in the group stays
	offsetOfJoined          // a part's offset is counted from that of the joined batch, whatever was left out
	neverSmaller            // a refused group is tried again as it was
)

const (
	unsent = iota - 3
	waits
	again // the client has got a retriable error
	// Other states are error codes.
	invalidRecord, tooFewReplicas, timedOut, outOfOrder = 87, 19, 7, 45
)

type groupWorld struct {
	groupCase
	table   *Table
	order   *Order
	logs    [2][]entryOf
	ids     int64
	states  []int16 // of each request
	offsets []int64
	waiting []joinplan.Batch
	of      []int // the request of each of waiting
	busy    bool  // what waits is being decided, so nothing is added
	wrong   string
}

func (c groupCase) start() *groupWorld {
	n := len(c.requests)
	return &groupWorld{groupCase: c, table: NewTable(NewWindow(16, 0)), order: NewOrder(), states: slices.Repeat([]int16{unsent}, n), offsets: make([]int64, n)}
}

func (w *groupWorld) batch(i int) (partition int32, first int32, words string) {
	for _, earlier := range w.requests[:i] {
		if earlier[0] == w.requests[i][0] {
			first += int32(len(earlier) - 1)
		}
	}
	return int32(w.requests[i][0] - '0'), first, w.requests[i][1:]
}

func groupRecords(words string) (all []Record) {
	for _, r := range words {
		if all = append(all, Record{Mark: uint64(r), Sum: uint16(r)}); r < 'A' || r > 'Z' {
			all[len(all)-1].Key, all[len(all)-1].Mark = Key{markOf(r)}, markOf(r)
		}
	}
	return all
}

func (w *groupWorld) actions() (all []model.Action) {
	add := func(help bool, a model.Action, do func()) {
		a.Harmful, a.Do = !help, do
		all = append(all, a)
	}
	// The client sends in order. Its retries may come while later requests wait.
	for _, state := range []int16{again, unsent} {
		if i := slices.Index(w.states, state); i >= 0 && !w.busy {
			add(state == again || !slices.Contains(w.states, again), say("%s arrives", w.requests[i]), func() { w.arrives(i) })
		}
	}
	if len(w.waiting) > 0 {
		add(true, say("the next group is written"), func() { w.route(0) })
		for _, code := range []int16{tooFewReplicas, timedOut} {
			if w.troubles > 0 {
				add(false, say("the next group gets error %d", code), func() { w.troubles--; w.route(code) })
			}
		}
	}
	return all
}

func (w *groupWorld) arrives(i int) {
	partition, first, words := w.batch(i)
	b := joinplan.Batch{Request: len(w.of), Place: int(partition), Kind: joinplan.Kind{ProducerID: -1}, BaseSequence: first, Records: int32(len(words)), MaxParts: 8, HasIDs: true}
	if w.idempotent && w.bug != gapJoined {
		b.Kind.ProducerID = lent
	}
	w.states[i], w.waiting, w.of = waits, append(w.waiting, b), append(w.of, i)
}

// route does what the proxy does for one request to the broker, which may have a trouble.
func (w *groupWorld) route(trouble int16) {
	at := slices.IndexFunc(w.waiting, func(b joinplan.Batch) bool { return !b.Answered })
	rest := w.waiting[at:]
	seen := slices.Clone(rest)
	for i := range seen {
		seen[i].Independent = w.bug == overtakes && i > 0 && seen[i].MaxParts < 2
	}
	g := joinplan.Next(seen, joinplan.Limits{Records: 8})
	then := w.apart(g, at)
	if g == nil {
		g = joinplan.Group{{0}}
	}
	for n, parts := range g {
		var requests []int
		for _, i := range parts {
			requests = append(requests, w.of[at+i])
		}
		code, next := int16(0), joinplan.Respond
		if then != nil {
			next = then[n]
		}
		if next == joinplan.Respond {
			code = w.write(requests, trouble)
			next = joinplan.After(code, len(parts))
		}
		switch {
		case w.bug == errorForAll && code != 0, w.bug == successForAll && next == joinplan.Postpone:
			next = joinplan.Respond
		case w.bug == neverSmaller && code == invalidRecord && len(parts) > 1:
			next = joinplan.Postpone
		}
		if next.Apply(rest, parts); next == joinplan.Respond {
			w.answer(requests, code)
		}
	}
	if w.busy = slices.ContainsFunc(w.waiting, func(b joinplan.Batch) bool { return !b.Answered }); !w.busy {
		w.waiting, w.of = nil, nil
	}
}

// apart returns which batches of a group are put off before anything is claimed.
func (w *groupWorld) apart(g joinplan.Group, at int) (then []joinplan.Action) {
	for n, parts := range g {
		partition, first, _ := w.batch(w.of[at+parts[0]])
		lacks := slices.ContainsFunc(parts, func(i int) bool { r := w.requests[w.of[at+i]]; return r != strings.ToLower(r) })
		if lacks && w.bug != withoutIDs || !w.inOrder(partition, first) {
			if then == nil {
				then = slices.Repeat([]joinplan.Action{joinplan.Postpone}, len(g))
			}
			then[n] = joinplan.Split
		}
	}
	if then != nil || w.bug == anyFirst {
		return then
	}
	return joinplan.Apart(len(g), func(n int, yield func(joinplan.Use)) {
		for _, i := range g[n] {
			for _, r := range groupRecords(w.requests[w.of[at+i]][1:]) {
				yield(joinplan.Use{Key: r.Key[0], Content: r.Sum, Request: i})
			}
		}
	})
}

func (w *groupWorld) inOrder(partition, first int32) bool {
	return !w.idempotent || w.order.Check(Producer{Partition: partition}, 0, first, 0) == InOrder
}

// write stores the joined batch of some requests, in as many turns as it takes. It returns the answer.
func (w *groupWorld) write(requests []int, trouble int16) int16 {
	partition, first, _ := w.batch(requests[0])
	if !w.inOrder(partition, first) {
		return outOfOrder
	}
	words := ""
	for _, i := range requests {
		words += w.requests[i][1:]
	}
	records := groupRecords(words)
	for done := false; !done; {
		w.ids++
		v := w.table.Submit(records, Slot{Partition: partition, ProducerID: w.ids})
		if v.Claim == nil {
			break
		}
		a, log := attempt{v.Claim.Slot, written(words, &v)}, &w.logs[v.Claim.Slot.Partition]
		held := slices.IndexFunc(*log, func(e entryOf) bool { return e.slot == a.slot })
		if code := int16(invalidRecord); strings.Contains(a.words, "!") || trouble == tooFewReplicas {
			if w.table.Refused(v.Claim); trouble == tooFewReplicas {
				code = trouble
			}
			return code
		}
		if held < 0 {
			held, *log = len(*log), append(*log, a)
		}
		if trouble != 0 {
			return trouble
		}
		w.table.Holds(v.Claim, groupRecords((*log)[held].words), int64(len(textOf((*log)[:held]))))
		done = v.Last
	}
	w.order.Stored(Producer{Partition: partition}, 0, first+int32(len(words))-1)
	at := 0
	for _, i := range requests {
		part := records[at:][:len(w.requests[i])-1]
		if w.offsets[i] = w.table.Offset(part, partition); w.bug == offsetOfJoined && w.offsets[requests[0]] >= 0 {
			w.offsets[i] = w.offsets[requests[0]] + int64(at)
		}
		at += len(part)
	}
	return 0
}

func textOf(log []entryOf) (text string) {
	for _, e := range log {
		text += e.words
	}
	return text
}

// answer gives some requests their answer. Behind a batch that is refused for good, an idempotent producer
// gives up.
func (w *groupWorld) answer(requests []int, code int16) {
	for _, i := range requests {
		own := strings.Contains(w.requests[i], "!")
		behind := slices.Contains(w.states[:i], invalidRecord)
		switch w.states[i] = code; {
		case code == invalidRecord && !own:
			w.wrong = w.requests[i] + " is refused for another batch's record"
		case code == tooFewReplicas, code == timedOut, code == outOfOrder && !behind:
			w.states[i] = again
		}
		if words := w.requests[i][1:]; code == timedOut && len(requests) > 1 && words == strings.ToUpper(words) {
			w.wrong = words + " has no id, and no receipt for its retry"
		}
	}
}

func (w *groupWorld) fault() string {
	logs := [2]string{textOf(w.logs[0]), textOf(w.logs[1])}
	both := strings.ReplaceAll(logs[0]+logs[1], string(rival), "a")
	for i, state := range w.states {
		partition, _, words := w.batch(i)
		words = strings.ReplaceAll(words, string(rival), "a")
		for _, r := range words {
			if n := strings.Count(both, string(r)); n == 0 && state == 0 || n > 1 && r >= 'a' {
				return fmt.Sprintf("%c is stored %d times, and its request is in state %d", r, n, state)
			}
		}
		if state != 0 {
			continue
		}
		if at := w.offsets[i]; at >= 0 && !strings.HasPrefix(strings.ReplaceAll(logs[partition], string(rival), "a")[min(at, int64(len(logs[partition]))):], words) {
			return fmt.Sprintf("%s is not at offset %d", words, at)
		}
		for earlier := range i {
			if p, _, before := w.batch(earlier); w.idempotent && p == partition && !strings.Contains(both, before[:1]) {
				return fmt.Sprintf("%s has a success, and %s before it is not stored", words, before)
			}
		}
	}
	if strings.ContainsRune(logs[0]+logs[1], rival) { // its worlds have no troubles
		return "the later content of a key is stored"
	}
	return w.wrong
}

func (w *groupWorld) key() string {
	text := fmt.Append(nil, w.states, w.offsets, w.waiting, w.of, w.busy, w.troubles, w.wrong, w.table.Pending(), w.order.next)
	for _, log := range w.logs {
		for _, e := range log {
			text = fmt.Append(text, e.words, ";")
		}
		text = append(text, '|')
	}
	return string(text)
}

func (c groupCase) check() model.Result {
	return model.Check[*groupWorld]{
		Start: c.start, Actions: (*groupWorld).actions, Key: (*groupWorld).key, Fault: (*groupWorld).fault, Most: 200_000,
		Done: func(w *groupWorld) bool { return !slices.ContainsFunc(w.states, func(s int16) bool { return s < 0 }) },
	}.Run()
}

// However requests are grouped, each gets an answer of its own, and nothing is lost, stored twice or stuck.
func TestModelCheckOfGroups(t *testing.T) {
	tier.Exhaustive(t)
	t.Parallel()
	r := string(rival)
	for name, c := range map[string]groupCase{
		"repeats":                        {requests: []string{"0ab", "0b", "1c", "0cd", "1a"}, troubles: 2},
		"a refused record":               {requests: []string{"0a", "0b!", "1c", "0d", "0b"}, troubles: 1},
		"batches without ids":            {requests: []string{"0a", "0X", "0b", "1Y", "1c"}, troubles: 1},
		"the first content counts":       {requests: []string{"0b", "1X", "1a", "0" + r, "1b"}},
		"each partition has a key first": {requests: []string{"0b", "1a", "0" + r, "1b"}},
		"sequences":                      {requests: []string{"0a", "0bc", "1d", "0g", "0h"}, idempotent: true, troubles: 2},
		"sequences and a refused record": {requests: []string{"0a", "0b", "0!", "0c"}, idempotent: true, troubles: 1},
	} {
		got := c.check()
		if t.Logf("%s: %v", name, got); !got.All {
			t.Fail()
		}
	}
}

func TestModelCheckOfGroupsFindsPlantedBugs(t *testing.T) {
	tier.Exhaustive(t)
	t.Parallel()
	r := string(rival)
	for name, c := range map[string]groupCase{
		"a refusal fails the neighbours":       {requests: []string{"0a", "0!"}, bug: errorForAll},
		"a batch that is put off is answered":  {requests: []string{"0a", "1ab"}, bug: successForAll},
		"a gap in the sequences is joined":     {requests: []string{"0a", "0b", "0c"}, idempotent: true, troubles: 1, bug: gapJoined},
		"values without ids are joined":        {requests: []string{"0a", "0X"}, troubles: 1, bug: withoutIDs},
		"a group overtakes a batch":            {requests: []string{"0b", "1Xa", "0" + r}, bug: overtakes},
		"the order of partitions decides":      {requests: []string{"0b", "1a", "0" + r}, bug: anyFirst},
		"offsets count records that are known": {requests: []string{"0a", "0a", "0b"}, bug: offsetOfJoined},
		"a refused group stays as it is":       {requests: []string{"0a", "0!"}, bug: neverSmaller},
	} {
		got := c.check()
		if t.Logf("%s: %v", name, got); got.Fault == "" {
			t.Errorf("%s: not found", name)
		}
	}
}
