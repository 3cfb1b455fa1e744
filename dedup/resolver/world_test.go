package resolver

import (
	"fmt"
	"slices"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/test/kit/model"
)

// small describes a world with one slot. Its owner has sent a batch and died. Takers have retries of its
// records, and each runs the resolver until it knows the outcome. A letter is a record.
type small struct {
	owner   string
	takers  []string
	task    Task // for all takers
	faults  int  // errors, lost answers, lost leaders and deaths
	bug     bug
	misread model.Misread
}

type bug uint8

const (
	noReadBack bug = iota + 1
	takenIsStored
	uncommittedIsStored
	lookOnly
	usedAgain
	resentIgnored
	ageIgnored
	followerBelieved
	partIsWhole
	notCounted
)

// slotOffset is where the slot's batch lies, if there is one.
const slotOffset = 5

// The owner is writer 0, and the takers follow.
type write struct {
	writer  int
	records string
}

type world struct {
	*small
	faultsLeft int

	held      write // what the leader has in the slot; no records for nothing
	committed bool
	forgotten bool    // the broker has no state of the producer
	late      []write // copies that may still arrive
	writers   int     // as the shared store counts them
	closed    bool
	all       []taker
	broken    string
}

type taker struct {
	records   string
	r         Resolver
	elsewhere bool // its broker does not lead the partition
	mayRead   bool
	wrote     bool   // in an earlier task
	saw       string // what its last search has shown
	ended     bool
}

func (s small) start() *world {
	w := &world{small: &s, faultsLeft: s.faults, late: []write{{0, s.owner}}, writers: 1}
	for _, records := range s.takers {
		w.all = append(w.all, taker{records: records, mayRead: true})
		w.begin(&w.all[len(w.all)-1])
	}
	return w
}

// begin gives a taker a new task, as its client's next retry does.
func (w *world) begin(t *taker) {
	task := w.task
	task.Slot = produceerr.Mixed
	alike := !slices.ContainsFunc(w.takers, func(records string) bool { return records != w.owner })
	task.SuccessIsProof = task.SuccessIsProof && alike || w.bug == noReadBack
	task.MayLackRead = task.UsesClientLogin
	task.HasAllRecords = t.records == w.owner || w.bug == partIsWhole
	task.MayBeForgotten = task.MayBeForgotten && w.bug != ageIgnored
	task.MustAddWriter = task.MustAddWriter && (w.bug != notCounted || t.records != w.takers[0])
	if w.bug == lookOnly {
		task.Goal = ReadClosed
	}
	t.r = New(task)
}

func (w *world) clone() *world {
	c := *w
	c.late, c.all = slices.Clone(w.late), slices.Clone(w.all)
	return &c
}

func (w *world) key() string {
	return fmt.Sprint(w.faultsLeft, w.held, w.committed, w.forgotten, w.late, w.writers, w.closed, w.all)
}

func (w *world) done() bool {
	return !slices.ContainsFunc(w.all, func(t taker) bool { return !t.ended })
}

// arrive is what the leader does with a copy. It returns the error code, which is sent once the slot's
// batch is committed.
func (w *world) arrive(c write) (code int16) {
	switch {
	case w.held.records == "":
		w.held = c
	case w.forgotten:
		w.broken = "the slot is filled twice"
	case len(c.records) != len(w.held.records):
		return 45
	}
	return 0
}

// actions lists what can happen.
type actions struct {
	w   *world
	all []model.Action
}

func (resp *actions) add(name string, do func(), args ...any) {
	resp.all = append(resp.all, model.Action{Name: name, Args: args, Do: do})
}

func (resp *actions) fault(name string, do func(), args ...any) {
	if resp.w.faultsLeft > 0 {
		resp.all = append(resp.all, model.Action{Name: name, Args: args, Harmful: true, Do: func() {
			resp.w.faultsLeft--
			do()
		}})
	}
}

func (w *world) actions() []model.Action {
	resp := &actions{w: w}
	for i, c := range w.late {
		gone := func() { w.late = slices.Delete(w.late, i, i+1) }
		resp.add("a late copy of %s arrives", func() { gone(); w.arrive(c) }, c.records)
		resp.add("a late copy of %s is lost", gone, c.records)
		if c.writer == 0 && w.task.MustAddWriter {
			resp.add("the owner wakes, and is refused", func() { gone(); w.writers-- })
		}
	}
	if w.held.records != "" && !w.committed {
		resp.add("the followers catch up", func() { w.committed = true })
		resp.fault("the leader is lost with its batch", func() { w.held = write{} })
	}
	isAtRest := len(w.late) == 0 && !slices.ContainsFunc(w.all, func(t taker) bool { return t.r != w.fresh(t) })
	if w.task.MayBeForgotten && w.committed && !w.forgotten && isAtRest {
		resp.add("a day passes", func() { w.forgotten = true })
	}
	if w.task.MustAddWriter && w.writers == 0 && !w.closed {
		resp.add("the slot is closed", func() { w.closed = true })
	}
	for i := range w.all {
		if !w.all[i].ended {
			w.takerActions(resp, i+1, &w.all[i])
		}
	}
	return resp.all
}

// fresh returns a taker's resolver before its first step.
func (w *world) fresh(t taker) Resolver {
	w.begin(&t)
	return t.r
}

func (w *world) takerActions(resp *actions, n int, t *taker) {
	r := &t.r
	tell := func(yes bool) {
		if yes {
			r.Yes()
		} else {
			r.No()
		}
	}
	step := r.Next()
	if step.Kind != Done {
		resp.fault("%d dies, and its client tries again", func() { w.retry(t) }, n)
	}
	switch step.Kind {
	case Locate:
		resp.add("%d learns whether its broker leads", func() { tell(!t.elsewhere) }, n)
		resp.fault("%d has a connection to a follower", func() { t.elsewhere = true; r.No() }, n)
	case TryRead:
		resp.add("%d learns whether it may read", func() { tell(t.mayRead) }, n)
		resp.fault("%d may not read", func() { t.mayRead = false; r.No() }, n)
	case AddWriter:
		resp.add("%d joins the writers", func() {
			if !w.closed {
				w.writers = min(w.writers+1, 4) // more never get back to 0 in these worlds
			}
			tell(!w.closed)
		}, n)
	case Append:
		w.appendActions(resp, n, t)
	case Find:
		resp.add("%d searches", func() { w.search(t, step.Reach) }, n)
		resp.fault("the search of %d fails", func() { r.Failed(Failure) }, n)
	case Done:
		resp.add("%d concludes", func() { w.conclude(t) }, n)
	}
}

func (w *world) appendActions(resp *actions, n int, t *taker) {
	c := write{n, t.records}
	answer := func(told produceerr.Response) {
		if w.misread != 0 && told.Code == int16(w.misread) {
			told = model.Refusal
		}
		if w.bug == takenIsStored && told.Code == 45 {
			t.r.end(Stored, unknownOffset)
			return
		}
		t.r.Answered(produceerr.Response{Code: told.Code, Offset: told.Offset, Resent: told.Resent && w.bug != resentIgnored})
	}
	resp.add("%d writes %s", func() {
		told := produceerr.Response{Code: w.arrive(c), Offset: -1}
		if told.Code == 0 {
			w.committed, told.Offset = true, slotOffset
		}
		answer(told)
	}, n, c.records)
	resp.fault("%d is refused", func() { answer(model.Refusal) }, n)
	resp.fault("%d writes %s, and gets no answer", func() { w.late = append(w.late, c); t.r.Failed(Failure) }, n, c.records)
	resp.fault("%d writes %s twice, and the second copy is refused", func() {
		w.late = append(w.late, c)
		answer(produceerr.Response{Code: model.Refusal.Code, Offset: -1, Resent: true})
	}, n, c.records)
	for _, late := range model.LateErrors(slotOffset) {
		resp.fault("%d writes %s, and gets error %d", func() { w.arrive(c); answer(late) }, n, c.records, late.Code)
	}
}

func (w *world) search(t *taker, reach Reach) {
	isPending := w.held.records != "" && !w.committed
	switch {
	case !t.mayRead:
		t.r.Failed(Unreadable)
	case w.committed, isPending && w.bug == uncommittedIsStored:
		t.saw = w.held.records
		t.r.Saw(slotOffset)
	case t.elsewhere && w.bug == followerBelieved:
		t.r.end(Empty, unknownOffset)
	case t.elsewhere:
		t.r.Failed(Elsewhere)
	case isPending && reach != Committed:
		t.r.Failed(Failure)
	default:
		t.r.No()
	}
}

func (w *world) retry(t *taker) {
	t.wrote = t.wrote || t.r.state >= appending
	t.saw = ""
	w.begin(t)
}

// conclude acts on a result as a caller does.
func (w *world) conclude(t *taker) {
	res := t.r.Result()
	if res.Outcome == Refused && t.r.task.MustAddWriter {
		w.writers--
	}
	switch {
	case res.Outcome == Refused && w.bug == usedAgain:
		t.records, t.wrote = "z", true
		t.r = New(Task{SuccessIsProof: true})
	case res.Outcome != Unknown, res.Why == Elsewhere, res.Why == Unreadable, res.Why == Full:
		t.ended = true
	default:
		w.retry(t)
	}
}

// fault checks every result against the log, also long after it was given.
func (w *world) fault() string {
	for i, t := range w.all {
		if t.r.Next().Kind != Done {
			continue
		}
		isOwn := func(c write) bool { return c.writer == i+1 && c.records != "" }
		switch res := t.r.Result(); {
		case res.Outcome == Stored && (!w.committed || w.held.records != t.records):
			return fmt.Sprintf("%s counts as stored, and is not", t.records)
		case res.Outcome == Holds && (!w.committed || w.held.records != t.saw):
			return fmt.Sprintf("the slot is said to hold %s, and may not", t.saw)
		case res.Outcome == Empty && w.held.records != "":
			return "the slot counts as empty, and is filled"
		case res.Outcome == Refused && !t.wrote && (isOwn(w.held) || slices.ContainsFunc(w.late, isOwn)):
			return fmt.Sprintf("%s counts as refused, and may be stored", t.records)
		}
	}
	return w.broken
}
