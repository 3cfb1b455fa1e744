package stamp

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/test/kit/model"
)

// world is a table between a broker and the processes that use one client id. Everything that
// can happen is an action.
type world struct {
	table  *Table
	log    []string // the contents that are stored, in order
	slots  map[Slot]filled
	ids    int64 // producer ids that were leased
	procs  []*process
	strays []*request // sent on connections that broke; they may still be stored
	late   []*request // requests that await their answer, though their process has gone
	faults int        // left: errors of the broker, broken connections
	ends   int        // left: connections that end before the process has read its success
	boots  int        // restarts of Oncegate left
	moves  int        // left: the addresses lead to another cluster
	topic  uint32     // the handle of the topic in this cluster
	backs  int        // left: requests that are not sent after all
	sweeps int        // left: copies that are too old, or too many
	slow   bool       // other things may happen while Oncegate asks for the topic or reads the log
	atOnce bool       // a batch is written into all its old slots before the first answer
	bug    bug
	dialect
	unread int // successes that reached a client which sent the records again all the same
	// inTurn makes each process begin after the one before it has ended. Then the last
	// acknowledged value of a key must be the last one in the log.
	inTurn bool
	landed bool   // a request from a broken connection was stored; it may be older than others
	later  string // a value that was acknowledged, but is not the last of its key in the log
	// compaction is what happens on a compacted topic; see compacted_test.go.
	compaction
	sharing   // see attempt_test.go
	followers // see at_leader_test.go
}

// dialect is how the broker answers, and how that is read.
type dialect struct {
	allErrors  bool // it gives every error that can follow an append, not only REQUEST_TIMED_OUT
	duplicates bool // it answers DUPLICATE_SEQUENCE_NUMBER to any batch for a slot that is full
	misread    model.Misread
}

// filled is what a slot holds.
type filled struct{ count, offset int }

// process sends its records and waits for the answer. It sends those again that got no
// success.
type process struct {
	words []string
	acked []bool
	tries int
	req   *request // on its connection, nil for none
	done  bool     // it gave up, or got all its successes

	foreign bool // it does not use this Oncegate
}

// request is one batch in Oncegate.
type request struct {
	Batch
	proc    int
	which   []int // of the process's records
	records []Record
	sent    []int     // of which: those that go upstream; nil if none do
	filling *Verdict  // if not nil, sent goes into the slot of its copy, and the batch is submitted again after that
	later   []Verdict // these fills are on their way after filling
	failed  bool      // one of its fills has got an error
	waiting bool
	sure    bool   // the topic is known to be the same one
	asks    func() // called when a question is answered; nil if none is open
	gone    bool   // its process has gone
	code    int    // of the answer, if ready
	ready   bool
	came    int // the length of the log when it came
	tail    Tail

	lost     bool    // its connection to the broker broke
	attempt  []byte  // it has to send this again
	seen     []*Copy // see Question.Seen
	searched *Copy   // the copy in whose slot it has found nothing
}

// Errors as a client sees them.
const (
	success = iota
	tryAgain
)

// bug is a planted fault that the check has to find.
type bug int

const (
	noBug           bug = iota
	resetIsUnread       // an answer that was delivered is taken for unread
	claimsComeBack      // a claim is given back although its success was delivered
	noOneSpends         // a copy pays for any number of successes
	errorIsStored       // "out of order" from the broker is taken for "stored"
	newSlot             // the retry of a batch in an unknown state gets a new slot
	oldValueStays       // a receipt stays when another value of its key is written
	copiesMove          // the copies in one cluster count in the next one
	policyIgnored       // a compacted topic is taken for one that keeps all values
	anySize             // DUPLICATE_SEQUENCE_NUMBER is taken for a success, whatever else was written into the slot
	blindTrusts         // a log that may not be read is taken for one without other values
	emptyIsFinal        // an empty slot counts as final, although its first attempt may still arrive
	anyRetryResends     // a retry of a part of an attempt sends all of it again
	leaderIsEnough      // a copy that only the leader has counts as stored for later retries, too
)

func newWorld(programs ...string) *world {
	w := &world{table: NewTable(), slots: make(map[Slot]filled)}
	for _, p := range programs {
		words := strings.Fields(p)
		w.procs = append(w.procs, &process{words: words, acked: make([]bool, len(words))})
	}
	return w
}

func (w *world) actions() (all []model.Action) {
	add := func(name string, do func()) { all = append(all, model.Action{Name: name, Do: do}) }
	for i, p := range w.procs {
		switch {
		case w.inTurn && i > 0 && !w.procs[i-1].over():
		case p.done:
		case p.req == nil:
			w.sends(i, p, add)
		case p.req.ready:
			w.receives(i, p, add)
		default:
			if ask := p.req.asks; ask != nil {
				add(fmt.Sprintf("process %d's question is answered", i), func() { p.req.asks = nil; ask() })
			} else if p.req.attempt != nil {
				w.resend(p.req, add)
			} else if p.req.sent != nil {
				w.broker(fmt.Sprintf("the broker gets %s of process %d", p.req.content(p), i), p.req, add)
			}
			// Its next retry waits until a search and the attempt after it have ended, so they count as one step here.
			if w.ends > 0 && p.req.attempt == nil {
				add(fmt.Sprintf("process %d gives up before its answer", i), func() { w.ends--; w.end(p.req, false); p.req = nil })
			}
		}
	}
	for n, r := range w.strays {
		add("what was on a broken connection lands", func() { w.strays, w.landed = slices.Delete(w.strays, n, n+1), true; w.store(r) })
		break
	}
	for n, r := range w.late {
		w.broker(fmt.Sprintf("the broker gets %s of process %d, which has gone,", r.content(w.procs[r.proc]), r.proc), r, func(name string, do func()) {
			add(name, func() { w.late, w.landed = slices.Delete(slices.Clone(w.late), n, n+1), true; do() })
		})
	}
	w.others(add)
	w.loseLeader(add)
	if w.boots > 0 {
		add("Oncegate restarts", func() { w.boots--; w.restart() })
	}
	if w.moves > 0 {
		add("the addresses lead to another cluster", w.move)
	}
	for n, c := range w.table.oldest {
		if w.sweeps > 0 && !c.gone {
			add(fmt.Sprintf("copy %d is forgotten", n), func() { w.sweeps--; w.table.Close(c); w.resubmit() })
		}
	}
	return all
}

func (p *process) over() bool { return p.done || p.req == nil && p.tries == 3 }

// sends adds the ways to send what is not acknowledged: all of it, or only a part.
func (w *world) sends(i int, p *process, add func(string, func())) {
	if p.tries == 3 || i > 0 && len(w.procs[i-1].words) == len(p.words) && w.procs[i-1].tries == 0 { // of two equal processes the first begins
		return
	}
	var left []int
	for r := range p.words {
		if !p.acked[r] {
			left = append(left, r)
		}
	}
	if len(left) == 0 {
		p.done = true
		return
	}
	for n := len(left); n > 0; n-- {
		some := left[:n]
		add(fmt.Sprintf("process %d sends %v", i, pick(p.words, some)), func() {
			p.tries++
			p.req = &request{Place: Place{Client: "app", Topic: w.topic}, proc: i, which: some, came: len(w.log)}
			for _, r := range some {
				record := parse(p.words[r])
				if w.bug == oldValueStays {
					record.Key = 0
				}
				p.req.records = append(p.req.records, record)
			}
			w.submit(p.req)
		})
		if p.tries == 0 {
			break
		}
	}
}

func pick(words []string, some []int) (picked []string) {
	for _, i := range some {
		picked = append(picked, words[i])
	}
	return picked
}

func (r *request) content(p *process) string {
	var which []int
	for _, i := range r.sent {
		which = append(which, r.which[i])
	}
	return strings.Join(pick(p.words, which), " ")
}

// submit asks the table about a request, and carries out its verdict.
func (w *world) submit(r *request) {
	v := w.table.Submit(Question{Place: r.Place, Records: r.records, Sure: r.sure || !w.slow, Seen: r.seen, Tail: w.tailOf(r)})
	r.waiting, r.sent, r.filling = false, nil, nil
	if v.Kind == Fill && w.bug == newSlot {
		w.table.Close(v.Copy)
		v = Verdict{Kind: New}
	}
	r.send(v)
	switch v.Kind {
	case Wait:
		r.waiting, r.sent = true, nil
	case Confirm:
		r.sent, r.asks = nil, func() { r.sure = true; w.submit(r) }
	case Ask, Read:
		r.sent, r.asks = nil, func() { w.look(r, v); w.submit(r) }
	case Search:
		if w.shared && len(w.late) > 0 { // a retry waits for the writer of a connection that has ended
			r.waiting, r.sent = true, nil
			return
		}
		f := w.slots[v.Copy.Slot]
		var held []Record
		for _, content := range w.log[f.offset : f.offset+f.count] {
			held = append(held, parse(content))
		}
		r.sent, r.asks = nil, func() {
			if held == nil {
				retry := r.records
				if w.bug == anyRetryResends {
					retry = v.Copy.Records
				}
				r.attempt, r.searched = w.table.TakeAttempt(v.Copy, retry), v.Copy
				w.hasPartialRetry = w.hasPartialRetry || len(retry) < len(v.Copy.Records)
			}
			if r.attempt == nil {
				w.table.Find(v.Copy, held, int64(f.offset))
				w.see(r, v.Copy)
				w.resubmit()
				w.submit(r)
			}
		}
		if !w.slow {
			ask := r.asks
			r.asks = nil
			ask()
		}
	case Fill:
		if v.Whole {
			r.Refill(v)
		} else {
			r.filling = &v
			w.fillOthers(r)
		}
	case New, LeaveOut:
		r.Claims = v.Claims
		if w.bug == noOneSpends {
			w.table.Return(v.Claims)
			r.Claims = nil
		}
		if r.Sent = len(r.sent) > 0; r.Sent {
			w.ids++
			r.Slot = Slot{ProducerID: w.ids}
			if w.shared {
				r.State = Taken
			}
		} else {
			r.answer(success)
		}
	}
}

// send notes which records go upstream after a verdict.
func (r *request) send(v Verdict) {
	r.sent = nil
	for i := range r.records {
		claimed := i < len(v.Claims) && v.Claims[i].Copy != nil
		if v.Kind == Fill && claimed || v.Kind != Fill && !claimed {
			r.sent = append(r.sent, i)
		}
	}
}

// fillOthers submits a request again while its first fill is on its way.
func (w *world) fillOthers(r *request) {
	for w.atOnce {
		v := w.table.Submit(Question{Place: r.Place, Records: r.records, Sure: true, Tail: &r.tail})
		if v.Kind != Fill {
			return
		}
		r.later = append(r.later, v)
	}
}

// loseLater makes strays of a request's later fills.
func (w *world) loseLater(r *request) {
	for _, v := range r.later {
		stray := &request{proc: r.proc, which: r.which, records: r.records, filling: &v}
		stray.send(v)
		w.strays = append(w.strays, stray)
		w.table.Filled(v, Unknown, -1)
	}
	r.later = nil
}

func (r *request) answer(code int) { r.code, r.ready = code, true }

// store plays the broker: the first batch fills a slot. It returns the slot's offset, and
// whether the slot holds a batch of this size.
func (w *world) store(r *request) (offset int64, ok bool) {
	slot := r.Slot
	if r.filling != nil {
		slot = r.filling.Copy.Slot
	}
	f, is := w.slots[slot]
	if !is {
		f = filled{len(r.sent), len(w.log)}
		w.slots[slot] = f
		for _, i := range r.sent {
			w.log = append(w.log, plain(w.procs[r.proc].words[r.which[i]]))
		}
	}
	return int64(f.offset), f.count == len(r.sent)
}

// plain returns a word without its timestamp.
func plain(word string) string {
	content, _, _ := strings.Cut(word, "@")
	return content
}

// broker adds what may happen to a request that goes upstream.
func (w *world) broker(name string, r *request, add func(string, func())) {
	add(name, func() {
		before := len(w.log)
		switch offset, ok := w.store(r); {
		case w.duplicates && len(w.log) == before:
			w.hear(r, produceerr.Response{Code: 46, Offset: -1})
		case ok || w.bug == errorIsStored:
			w.hear(r, produceerr.Response{Offset: offset})
		default:
			w.hear(r, produceerr.Response{Code: 45, Offset: -1})
		}
	})
	w.storeAtLeader(name, r, add)
	if w.backs > 0 && r.Refilled() {
		add("instead of "+name, func() { w.backs--; w.takeBack(r) })
	}
	if w.faults == 0 {
		return
	}
	late := model.LateErrors(int64(len(w.log)))
	if !w.allErrors {
		late = late[:1]
	}
	for _, a := range late {
		add(name+", stores it, and answers with error "+strconv.Itoa(int(a.Code)), func() { w.faults--; w.store(r); w.hear(r, a) })
	}
	add(name+" and refuses it", func() { w.faults--; w.hear(r, model.Refusal) })
	add(name+" late: the connection breaks", func() {
		w.faults--
		stray := *r
		stray.sent = slices.Clone(r.sent)
		w.strays = append(w.strays, &stray)
		r.lost = w.shared
		w.learn(r, Unknown, -1)
	})
}

// takeBack takes back a request that is not sent after all.
func (w *world) takeBack(r *request) {
	w.table.Return(r.Claims)
	w.table.Abandon(r.Copy)
	r.Batch, r.sent = Batch{Place: r.Place}, nil
	r.answer(tryAgain)
	w.resubmit()
}

// hear finds out what the broker's answer to a request means, as package receipts does.
func (w *world) hear(r *request, a produceerr.Response) {
	c := r.Copy
	if r.filling != nil {
		c = r.filling.Copy
	}
	switch {
	case c != nil && c.Partly() && (w.bug != anySize || a.Code != 46):
		a.Slot = produceerr.Mixed
	case r.filling != nil || r.Refilled():
		a.Slot = produceerr.Refilled
	}
	switch m := w.misread.Of(a); {
	case m.Outcome == produceerr.Stored:
		w.learn(r, Stored, m.Offset)
	case m.Taken:
		w.learn(r, Taken, -1)
	case m.Outcome == produceerr.Refused:
		w.refuse(r)
	default:
		w.learn(r, Unknown, -1)
	}
}

// learn reports to the table what is known of a request.
func (w *world) learn(r *request, state State, offset int64) {
	if v := r.filling; v != nil {
		w.table.Filled(*v, state, offset)
		if state == Stored {
			w.see(r, v.Copy)
		}
		r.failed = r.failed || state == Unknown
		switch {
		case len(r.later) > 0:
			r.filling, r.later = &r.later[0], r.later[1:]
			r.send(*r.filling)
			if r.gone {
				w.late = append(w.late, r)
			}
		case r.gone:
		case r.failed:
			r.answer(tryAgain)
		default:
			w.submit(r)
		}
	} else {
		if w.shared && state == Unknown {
			state = Taken
		}
		w.table.Answer(&r.Batch, state, offset)
		w.keepAttempt(r)
		if state == Stored && r.Refilled() {
			w.see(r, r.Copy)
		}
		if state == Stored {
			r.answer(success)
		} else {
			r.answer(tryAgain)
		}
	}
	w.resubmit()
}

func (w *world) refuse(r *request) {
	if r.filling != nil {
		w.learn(r, Unknown, -1)
		return
	}
	w.table.Refuse(&r.Batch)
	r.answer(tryAgain)
	w.resubmit()
}

// resubmit submits all waiting requests again.
func (w *world) resubmit() {
	for _, p := range w.procs {
		if p.req != nil && p.req.waiting {
			w.submit(p.req)
		}
	}
}

// receives adds the ways in which a process gets its answer, or misses it.
func (w *world) receives(i int, p *process, add func(string, func())) {
	r := p.req
	if r.code == tryAgain {
		add(fmt.Sprintf("process %d is told to try again", i), func() { w.end(r, false); p.req = nil })
		return
	}
	add(fmt.Sprintf("process %d reads its success", i), func() {
		for _, n := range r.which {
			p.acked[n] = true
			if w.policy != Unasked {
				w.checkValue(r, n)
			} else if w.inTurn && !w.landed && !w.isLast(plain(p.words[n])) {
				w.later = p.words[n]
			}
		}
		w.end(r, true)
		p.req = nil
	})
	if w.ends > 0 {
		add(fmt.Sprintf("process %d closes before its success is written", i), func() { w.ends--; w.end(r, false); p.req = nil })
		add(fmt.Sprintf("process %d ends with its success unread", i), func() { w.ends--; w.unread += len(r.which); w.end(r, true); p.req = nil })
	}
}

// isLast reports whether a value is the last one of its key in the log.
func (w *world) isLast(content string) bool {
	key, _, _ := strings.Cut(content, ":")
	for _, c := range slices.Backward(w.log) {
		if of, _, _ := strings.Cut(c, ":"); of == key {
			return c == content
		}
	}
	return false
}

// end reports to the table whether a process got the success for its request.
func (w *world) end(r *request, told bool) {
	r.waiting = false
	if r.ready || r.sent == nil || r.filling == nil {
		if told && w.bug != resetIsUnread {
			if w.bug == claimsComeBack {
				w.table.Return(r.Claims)
			} else {
				w.table.End(r.Claims)
			}
			w.table.Acknowledge(r.Place, r.records, r.Offset, r.Claims...)
		} else if w.table.Miss(&r.Batch, 0) {
			var sent []Record
			for _, i := range r.sent {
				sent = append(sent, r.records[i])
			}
			w.table.Read(r.Copy, sent)
			w.keepAttempt(r)
		}
		r.Claims = nil
	}
	if !r.ready && r.sent != nil { // the broker's answer comes later
		r.gone = true
		w.late = append(w.late, r)
	}
	w.resubmit()
}

// restart restarts Oncegate with what its journal holds: all copies stay open, except those
// whose success was about to be sent.
func (w *world) restart() {
	for _, r := range w.late {
		w.loseLater(r)
		if r.filling != nil {
			w.table.Filled(*r.filling, Unknown, -1)
		} else {
			w.table.Answer(&r.Batch, Unknown, -1)
		}
	}
	w.strays, w.late = append(w.strays, w.late...), nil
	for _, p := range w.procs {
		r := p.req
		if r == nil {
			continue
		}
		p.req = nil
		w.loseLater(r)
		if r.ready && r.code == success {
			w.table.End(r.Claims)
			w.unread += len(r.which)
			continue
		}
		if r.sent != nil && !r.ready {
			stray := *r
			w.strays = append(w.strays, &stray)
			if r.filling != nil {
				w.table.Filled(*r.filling, Unknown, -1)
			} else {
				w.table.Answer(&r.Batch, Unknown, -1)
			}
		}
		if w.table.Miss(&r.Batch, 0) {
			var sent []Record
			for _, i := range r.sent {
				sent = append(sent, r.records[i])
			}
			w.table.Read(r.Copy, sent)
		}
	}
	w.resubmit()
}

// move puts an empty cluster behind Oncegate, which gives out the same producer ids again. All
// connections end. The log keeps only the copies that have paid for a success, so each further
// success needs a copy in the new cluster.
func (w *world) move() {
	w.moves--
	w.restart()
	w.log, w.strays, w.ids, w.unread = nil, nil, 0, 0
	clear(w.slots)
	for _, p := range w.procs {
		for i, word := range p.words {
			if p.acked[i] {
				w.log = append(w.log, plain(word))
			}
		}
	}
	if w.bug != copiesMove {
		w.topic++
	}
}

// count returns how often each content is stored, and how often it occurs among the records
// that is returns true for.
func (w *world) count(is func(p *process, record int) bool) (stored, counted map[string]int) {
	stored, counted = make(map[string]int), make(map[string]int)
	for _, c := range w.log {
		stored[c]++
	}
	for _, p := range w.procs {
		for i, word := range p.words {
			if is(p, i) {
				counted[plain(word)]++
			}
		}
	}
	return stored, counted
}

// unpaid returns which content has more successes than copies, "" if none has.
func (w *world) unpaid() string {
	stored, acked := w.count(func(p *process, i int) bool { return p.acked[i] })
	for c, n := range acked {
		if n > stored[c] {
			return fmt.Sprintf("%q was acknowledged %d times, and is stored %d times", c, n, stored[c])
		}
	}
	return ""
}

// fault returns which rule is broken, "" if none is.
func (w *world) fault() string {
	if w.later != "" {
		return fmt.Sprintf("%q was acknowledged last, and an older value lies behind it", w.later)
	}
	if w.resent != "" {
		return fmt.Sprintf("%q was sent again, although a part of it was not retried", w.resent)
	}
	if fault := w.unpaid(); fault != "" {
		return fault
	}
	if w.shared && w.landed && (w.hasPartialRetry || len(w.procs) > 1) { // an attempt that is not sent again may be stored beside its retry
		return ""
	}
	stored, meant := w.count(func(p *process, _ int) bool { return p.tries > 0 })
	for c, n := range stored {
		if n > meant[c]+w.unread && !w.mayRepeat(c) {
			return fmt.Sprintf("%q was sent %d times, and is stored %d times", c, meant[c], n)
		}
	}
	return ""
}

// key returns a text that is different for different states.
func (w *world) key() string {
	var b strings.Builder
	fmt.Fprint(&b, w.log, w.faults, w.ends, w.boots, w.moves, w.backs, w.sweeps, w.unread, w.landed, w.foreign, w.later)
	copies := func(c *Copy) int { return slices.Index(w.table.oldest, c) }
	say := func(r *request) {
		if r == nil {
			fmt.Fprint(&b, "-")
			return
		}
		fmt.Fprint(&b, "r", r.proc, r.which, r.sent, r.waiting, r.ready, r.code, r.Sent, r.State, r.Offset, r.Slot, copies(r.Copy), r.refused)
		fmt.Fprint(&b, r.sure, r.asks != nil, r.failed, r.lost, r.attempt)
		if w.policy != Unasked {
			tail := r.tail
			tail.filling = nil
			fmt.Fprint(&b, r.came, tail)
		}
		for _, v := range r.later {
			fmt.Fprint(&b, "l", copies(v.Copy))
		}
		if r.filling != nil {
			fmt.Fprint(&b, "f", copies(r.filling.Copy))
		}
		for _, c := range r.seen {
			fmt.Fprint(&b, "s", copies(c))
		}
		for _, c := range r.Claims {
			fmt.Fprint(&b, copies(c.Copy), c.At)
		}
	}
	for _, p := range w.procs {
		fmt.Fprint(&b, "p", p.acked, p.tries, p.done)
		say(p.req)
	}
	for _, r := range w.strays {
		say(r)
	}
	fmt.Fprint(&b, "l")
	for _, r := range w.late {
		say(r)
	}
	fmt.Fprint(&b, w.resent, w.hasPartialRetry, w.followers)
	for _, c := range w.table.oldest {
		if w.shared && !c.gone {
			fmt.Fprint(&b, w.table.attempts[c.Place].batch)
		}
		if !c.gone {
			fmt.Fprint(&b, "c", copies(c), c.Place.Topic, c.State, c.Offset, c.receipts, c.refilling, c.refilled, c.partly, c.ambiguous, c.isAtLeader, c.rank, c.follows, c.outdated, c.Slot, len(c.Records), w.slots[c.Slot])
		}
	}
	return b.String()
}
