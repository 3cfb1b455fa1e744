package core

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncegate/oncegate/test/kit/model"
)

// small describes a world in which few things can happen. Each part has one record, which is its number.
type small struct {
	parts       int
	invalid     int    // the number of a part that the broker refuses, counted from 1; 0 for none
	blames      bool   // the broker names invalid records
	faults      int    // errors and broken connections
	restarts    int    // after which the broker remembers only a producer's last batch
	losses      int    // of all producers' states
	backfill    bool   // the timestamps are old, so the broker forgets all producers when it restarts
	kills       int    // of Oncegate
	unreadable  bool   // the user lacks READ
	ownLogin    bool   // the writer can't retry
	ruled       uint   // a bit for each part that is under a rule
	marked      uint   // a bit for each part that needs a mark
	cleanings   int    // in which Kafka's cleaner removes a batch, since a later one has newer values
	veryLate    bool   // a request of an old connection may arrive even after the pause between two searches
	acks        string // what each part's client asks for: 0, 1, r for a 1 that is raised, or a for all; "" means all
	finals      int    // errors that no client retries, and that have nothing to do with the records
	invalidCode int16  // the error for the invalid part, if it is not INVALID_RECORD
	noStamps    bool   // the broker refuses each batch with a producer id
	redpanda    bool   // no error has an offset, and older epochs are not fenced
	onlyLosses  bool   // the world is outside the promise, so duplicates and a changed order are no faults
	bug         bug
}

type bug int

const (
	noBug bug = iota
	firstNotAlone
	renumbered
	laterSuccessIsProof
	recoveredGoesOn
	gapIsProof
	doubtIgnored
	storedStays
	slotUsedAgain
	refusalForAll
	acksJoined
	acksStayLow
	finalForAll
	halvedInDoubt
	epochRaised
	offsetIsProof
	resentBlindly
	oneSearchIsProof
	marksInFlight
	laterMarkCounts
)

const (
	codeUnknown     = -1
	codeNotLeader   = 6
	codeTimedOut    = 7
	codeFormat      = 43
	codePolicy      = 44
	codeTooFew      = 19
	codeOutOfOrder  = 45
	codeOldEpoch    = 47
	codeInvalid     = 87
	alwaysRemembers = 1 << 62
)

type writer = Writer[int, struct{}]
type response = Response[struct{}]

// write is a batch on its way to the broker, or in the log.
type write struct {
	stamp  Stamp
	parts  string // their numbers, one byte each
	ticket Ticket
	offset int64
	acks   int16

	isCleaned bool // no search finds it
}

var noStamp = Stamp{-1, -1, -1}

func (x write) end() int32 { return x.stamp.First + int32(len(x.parts)) }

type reply struct {
	ticket Ticket
	response
}

// note is what the journal has of a part.
type note struct {
	stamp  Stamp
	before int32
	exists bool
}

// seen is what the broker has seen of a part.
type seen struct {
	acks           int16 // of its last request
	lackedReplicas bool
	gotFinal       bool // a batch with it has got one of small.finals
}

type world struct {
	small // what is left of each budget
	w     writer

	added    int
	notes    []note
	outcomes []Outcome
	seen     []seen
	staysLow bool // for acksStayLow
	nextID   int64
	epoch    int16

	requests []write // on the connection
	strays   []write // on connections that have ended
	replies  []reply
	log      []write
	states   map[int64][]write // the broker's last batches of each producer

	mayDouble      bool // a fault has struck that no producer can hide
	onlyLossCounts bool // several faults have met, or there are no stamps; see handle
	mayHaveFailed  bool // parts have failed whose slot is in doubt; only their ids know that
	filter         filter
	found          string
}

func (s small) start() *world {
	w := &world{small: s, nextID: 1, epoch: -1, states: map[int64][]write{}, notes: make([]note, s.parts), outcomes: make([]Outcome, s.parts)}
	w.w.Retries, w.filter.slot.ProducerID = !s.ownLogin, firstSlotID
	w.w.TrustsOffsets = s.ownLogin && !s.redpanda || s.bug == offsetIsProof
	w.seen = make([]seen, s.parts)
	return w
}

func (w *world) clone() *world {
	c := *w
	c.w.parts = queue[Part[int]]{items: slices.Clone(w.w.parts.all())}
	c.w.batches, c.w.answers = slices.Clone(w.w.batches), nil
	c.notes, c.outcomes = slices.Clone(w.notes), slices.Clone(w.outcomes)
	c.seen = slices.Clone(w.seen)
	c.requests, c.strays = slices.Clone(w.requests), slices.Clone(w.strays)
	c.replies, c.log = slices.Clone(w.replies), slices.Clone(w.log)
	c.states = map[int64][]write{}
	for id, last := range w.states {
		c.states[id] = slices.Clone(last)
	}
	return &c
}

// key leaves out the tickets, since they only pair responses with batches.
func (w *world) key() string {
	var k []byte
	put := func(numbers ...int) {
		for _, n := range numbers {
			k = append(k, byte(n))
		}
		k = append(k, '|')
	}
	flags := func(all ...bool) {
		for _, is := range all {
			k = strconv.AppendBool(k, is)
		}
	}
	stamp := func(s Stamp) { put(int(s.ProducerID), int(s.Epoch), int(s.First)) }
	batchOf := func(t Ticket) int {
		return slices.IndexFunc(w.w.batches, func(b batch[struct{}]) bool { return b.ticket == t })
	}
	writes := func(all []write) {
		for _, x := range all {
			stamp(x.stamp)
			put(int(x.acks))
			flags(x.isCleaned)
			k = append(k, x.parts...)
		}
		put()
	}
	c := &w.w
	put(w.faults, w.restarts, w.losses, w.kills, w.added, int(w.nextID), int(w.epoch), c.stamped, c.refusedIDs)
	flags(w.mayDouble, c.usable, c.searching, c.failing, c.needsID, c.trustedUntil > 0, c.told != nil)
	flags(w.mayHaveFailed, w.filter.hasPut, c.mayRecur, w.staysLow, w.onlyLossCounts)
	put(w.finals, int(c.refusedAlone), w.cleanings)
	stamp(c.waitedFor)
	stamp(c.lastMark)
	put(int(c.lastMarkAt))
	for part, s := range w.seen {
		if w.outcomes[part] == Undecided {
			put(int(s.acks))
			flags(s.lackedReplicas, s.gotFinal)
		}
	}
	put(c.inFilter, int(w.filter.result.Outcome), int(w.filter.result.Response.Code), len(w.filter.result.Response.Invalid))
	stamp(w.filter.slot)
	stamp(c.next)
	stamp(c.trusted)
	flags(c.FollowersLag)
	for _, o := range w.outcomes {
		put(int(o))
	}
	for _, p := range c.Parts() {
		put(p.Part, int(p.Origin), p.MaxParts)
	}
	for _, b := range c.batches {
		stamp(b.Stamp)
		put(b.Parts, int(b.progress), int(b.response.Code), int(b.response.Offset), int(b.searched), int(b.lateAttempt))
		flags(b.inDoubt, b.isLowered, b.isBare(), b.hasExpired, b.mustLook)
	}
	for _, x := range w.requests {
		put(batchOf(x.ticket))
	}
	for _, r := range w.replies {
		put(batchOf(r.ticket), int(r.Code), int(r.Offset))
	}
	writes(w.requests)
	writes(w.strays)
	writes(w.log)
	for id := range w.nextID + 1 {
		writes(w.states[id])
	}
	for id := int64(firstSlotID); id <= w.filter.slot.ProducerID; id++ {
		writes(w.states[id])
	}
	return string(k)
}

func (w *world) actions() (all []model.Action) {
	add := func(possible, harmful bool, name string, do func()) {
		if possible {
			all = append(all, model.Action{Name: name, Harmful: harmful, Do: func() { do(); w.collect() }})
		}
	}
	need := w.w.Need()
	add(w.added < w.parts, false, "the client sends a part", w.add)
	add(need == Epoch || need == ProducerID, false, "the writer gets an epoch", w.begin)
	add(need == Search, false, "the log is searched", w.search)
	add(w.plan().Parts != nil, false, "the writer sends", w.send)
	add(len(w.requests) > 0, false, "the broker handles a request", func() { w.handle(0, true) })
	add(len(w.replies) > 0, false, "a response arrives", w.respond)

	mayFail := w.faults > 0 && len(w.requests) > 0
	add(mayFail, true, "NOT_LEADER_OR_FOLLOWER before the append", func() { w.faults--; w.handle(codeNotLeader, false) })
	add(mayFail, true, "NOT_LEADER_OR_FOLLOWER after the append", func() { w.faults--; w.handle(codeNotLeader, true) })
	add(mayFail, true, "NOT_LEADER_OR_FOLLOWER after an append that the next leader lacks", func() {
		w.faults--
		w.handle(codeNotLeader, false)
		if !w.redpanda {
			w.replies[len(w.replies)-1].Offset = int64(len(w.records()))
		}
	})
	add(mayFail && w.requests[0].acks == -1, true, "NOT_ENOUGH_REPLICAS", func() { w.faults--; w.handle(codeTooFew, false) })
	add(mayFail && w.requests[0].acks == -1 && strings.Contains(w.acks, "r"), true, "the followers are slow", func() {
		w.faults--
		w.handle(codeTimedOut, true)
	})
	add(w.w.FollowersLag, false, "the followers catch up", func() { w.w.FollowersLag = false })
	mayRefuse := w.finals > 0 && len(w.requests) > 0
	add(mayRefuse, true, "POLICY_VIOLATION", func() { w.finals--; w.handle(codePolicy, false) })
	add(mayRefuse, true, "UNKNOWN_SERVER_ERROR before the append", func() { w.finals--; w.handle(codeUnknown, false) })
	add(mayRefuse, true, "UNKNOWN_SERVER_ERROR after the append", func() { w.finals--; w.handle(codeUnknown, true) })
	add(w.faults > 0 && len(w.requests)+len(w.replies) > 0, true, "the connection breaks", func() { w.faults--; w.cut() })
	add(len(w.strays) > 0, true, "a request of an old connection arrives", func() { w.append(w.strays[0]); w.strays = w.strays[1:] })
	add(w.restarts > 0 && len(w.states) > 0, true, "the broker restarts", w.restart)
	// A request that is delayed for longer than the broker remembers its producer defeats any producer.
	add(w.losses > 0 && len(w.states) > 0, true, "the broker forgets all producers", func() {
		w.losses--
		w.states, w.strays, w.mayDouble = map[int64][]write{}, nil, true
	})
	add(w.kills > 0 && len(w.w.Parts()) > 0, true, "Oncegate is killed", w.kill)
	add(w.kills > 0 && len(w.w.batches) > 1, true, "Oncegate is killed, and the journal lacks the last batch", func() {
		for _, p := range w.w.Parts()[w.w.stamped-w.w.batches[len(w.w.batches)-1].Parts:] {
			w.notes[p.Part] = note{}
		}
		w.kill()
	})
	// In the journal, batches of different epochs may be those of different connections, which have no order.
	hasOneEpoch := w.marked != 0 && w.epoch == 0
	add(w.kills > 0 && hasOneEpoch && len(w.w.Parts()) > 0 && w.outcomes[0] == Stored, true, "Oncegate is killed before any success is written", w.killEarly)
	add(w.cleanings > 0 && len(w.log) > 1, true, "the cleaner removes the first batch", func() {
		w.cleanings--
		w.log[0].isCleaned, w.mayDouble = true, true
	})
	return append(all, w.filterActions()...)
}

// asked returns the acks that a part's client has asked for.
func (w *world) asked(part int) int16 {
	if part >= len(w.acks) || w.acks[part] == 'a' {
		return -1
	}
	if w.isRaised(part) {
		return 1
	}
	return int16(w.acks[part] - '0')
}

func (w *world) isRaised(part int) bool { return part < len(w.acks) && w.acks[part] == 'r' }

// remembered returns Part.Remembered.
func (w *world) remembered() int64 {
	if w.backfill {
		return 0
	}
	return alwaysRemembers
}

func (w *world) add() {
	p := Part[int]{Part: w.added, Records: 1, Bytes: 100, Remembered: w.remembered(), Acks: -1, Acks0: w.asked(w.added) == 0}
	if w.added+1 == w.invalid && w.invalidCode == codeFormat {
		p.Codec = 2
	}
	p.MayLower = w.isRaised(w.added)
	if w.asked(w.added) == 1 && !p.MayLower && w.bug != acksJoined {
		p.Acks = 1
	}
	p.NeedsMark = w.marked&(1<<w.added) != 0
	if w.ruled&(1<<w.added) != 0 {
		p.Origin = Filtered
	}
	w.w.Add(p)
	w.added++
}

func (w *world) begin() {
	w.w.mayRecur = w.w.mayRecur && w.bug != epochRaised
	if w.w.Need() == ProducerID {
		w.nextID++
	}
	w.epoch++
	w.w.Begin(w.nextID, w.epoch)
}

func (w *world) plan() Plan[int] {
	if w.bug == firstNotAlone {
		w.w.trusted, w.w.trustedUntil = w.w.next, alwaysRemembers
	}
	if waiting := w.w.Waiting(); w.bug == marksInFlight && len(w.w.batches) == 1 && w.w.InFlight() == 1 && len(waiting) > 0 {
		return Plan[int]{Parts: waiting[:1], Acks: -1, batch: 1}
	}
	return w.w.Plan(0)
}

func (w *world) send() {
	plan := w.plan()
	if plan.MustLook {
		w.w.Look(plan)
		return
	}
	x := write{ticket: w.w.Send(plan, 0), stamp: plan.Parts[0].Stamp, acks: plan.Acks}
	if plan.Bare {
		x.stamp = noStamp
	}
	w.staysLow = w.bug == acksStayLow && (w.staysLow || plan.Acks != plan.Parts[0].Acks)
	if w.staysLow || w.bug == acksJoined && w.asked(plan.Parts[0].Part) == 1 {
		x.acks = 1
	}
	for _, p := range plan.Parts {
		if p.Part == ownBatch {
			x.parts = w.filter.held
			continue
		}
		x.parts += string(rune(p.Part))
		w.seen[p.Part].acks = x.acks
		if w.asked(p.Part) == 0 && x.acks == 1 && !w.seen[p.Part].lackedReplicas && !plan.Bare {
			w.found = fmt.Sprint("acks=1 without need for part ", p.Part)
		}
		w.notes[p.Part] = note{p.Stamp, p.Before, true}
	}
	w.requests = append(w.requests, x)
}

// handle takes the next request. If code is set, the response has that error instead.
func (w *world) handle(code int16, appends bool) {
	x := w.requests[0]
	r := response{Offset: -1}
	if appends {
		r = w.append(x)
	}
	if code != 0 && r.Code == 0 {
		r.Code = code // after an append, the offset stays
	}
	if r.Code != 0 && w.redpanda {
		r.Offset = -1
	}
	// A batch without a stamp is like one with Kafka alone. And if a delayed request is stored that the broker has
	// refused meanwhile, the delayed ones behind it are stored, too.
	isBatchesOwn := isFinal(code) || code == codeTooFew && strings.Contains(w.acks, "0")
	w.onlyLossCounts = w.onlyLossCounts || code != 0 && w.noStamps || isBatchesOwn && len(w.strays) > 0
	for _, part := range x.parts {
		s := &w.seen[part]
		s.lackedReplicas = s.lackedReplicas || r.Code == codeTooFew
		s.gotFinal = s.gotFinal || isFinal(r.Code)
	}
	w.requests, w.replies = w.requests[1:], append(w.replies, reply{x.ticket, r})
}

func isFinal(code int16) bool { return code == codePolicy || code == codeUnknown }

// append does what Kafka does with a batch.
func (w *world) append(x write) response {
	for i, part := range x.parts {
		if int(part)+1 == w.invalid {
			r := response{Code: cmp.Or(w.invalidCode, codeInvalid), Offset: -1}
			if w.blames {
				r.Invalid = []int32{int32(i)}
			}
			return r
		}
	}
	if x.stamp.IsMark() { // or it has no stamp at all
		x.ticket, x.offset = 0, int64(len(w.records()))
		w.log = append(w.log, x)
		return response{Offset: x.offset}
	}
	if w.noStamps {
		return response{Code: codeFormat, Offset: -1}
	}
	last := w.states[x.stamp.ProducerID]
	if w.redpanda && len(last) > 0 {
		x.stamp.Epoch = max(x.stamp.Epoch, last[len(last)-1].stamp.Epoch)
	}
	for _, old := range last {
		if old.stamp == x.stamp && old.end() == x.end() {
			return response{Offset: old.offset}
		}
	}
	if len(last) > 0 {
		switch newest := last[len(last)-1]; {
		case x.stamp.Epoch < newest.stamp.Epoch:
			return response{Code: codeOldEpoch, Offset: -1}
		case x.stamp.Epoch > newest.stamp.Epoch && x.stamp.First == 0:
			last = nil
		case x.stamp.Epoch > newest.stamp.Epoch || x.stamp.First != newest.end():
			return response{Code: codeOutOfOrder, Offset: -1}
		}
	}
	x.ticket, x.offset = 0, int64(len(w.records()))
	w.log = append(w.log, x)
	w.states[x.stamp.ProducerID] = append(last[max(0, len(last)-MaxInFlight+1):], x)
	return response{Offset: x.offset}
}

func (w *world) records() (all []int) {
	for _, x := range w.log {
		for _, part := range x.parts {
			all = append(all, int(part))
		}
	}
	return all
}

func (w *world) respond() {
	r := w.replies[0]
	w.replies = w.replies[1:]
	at := slices.IndexFunc(w.w.batches, func(b batch[struct{}]) bool { return b.ticket == r.ticket })
	var oldest Stamp
	if at >= 0 {
		oldest = w.w.batches[0].Stamp
	}
	if strings.Contains(w.acks, "r") && (r.Code == codeTooFew || r.Code == codeTimedOut) {
		w.w.FollowersLag = true
	}
	switch {
	case at < 0:
	case w.bug == laterSuccessIsProof && r.Code == 0:
		for i := range at {
			w.w.batches[i].progress, w.w.batches[i].response = stored, response{Offset: -1}
		}
	case w.bug == gapIsProof && r.Code == codeOutOfOrder && w.w.batches[at].inDoubt:
		r.response = response{Offset: -1}
	case w.bug == finalForAll && isFinal(r.Code):
		w.w.Fail(r.response)
	case w.bug == halvedInDoubt && r.Code == codeUnknown:
		r.Code = codePolicy
	case w.bug == doubtIgnored:
		w.w.batches[at].inDoubt = false
	case w.bug == storedStays && r.Code == 0 && at > 0:
		first := 0
		for _, b := range w.w.batches[:at] {
			first += b.Parts
		}
		if b := w.w.batches[at]; w.w.batches[0].progress == failed && at == len(w.w.batches)-1 && first+b.Parts == len(w.w.Parts()) {
			for _, p := range w.w.Parts()[first:] {
				w.outcomes[p.Part] = Stored
			}
			w.w.parts.items, w.w.stamped, w.w.batches = w.w.parts.items[:w.w.parts.head+first], first, w.w.batches[:at]
			w.w.settle()
		}
	}
	w.w.Respond(r.ticket, r.response, 0)
	if w.bug == renumbered && at >= 0 && !w.w.usable && len(w.w.batches) == 0 {
		w.w.next, w.w.usable = oldest, true
	}
}

func (w *world) cut() {
	var tickets []Ticket
	for _, r := range w.replies {
		tickets = append(tickets, r.ticket)
	}
	for _, x := range w.requests {
		tickets = append(tickets, x.ticket)
	}
	w.onlyLossCounts = w.onlyLossCounts || w.noStamps && tickets != nil
	w.strays, w.requests, w.replies = append(w.strays, w.requests...), nil, nil
	for _, t := range tickets {
		w.w.Respond(t, response{Lost: true, Code: 7}, 0)
	}
}

func (w *world) restart() {
	w.restarts--
	// The shell sends in the moment in which a search ends. No late copy and restart fit in between.
	w.onlyLossCounts = w.onlyLossCounts || w.backfill && w.plan().Again
	w.cut()
	w.strays = nil
	for id, last := range w.states {
		w.states[id] = last[len(last)-1:]
	}
	if w.backfill {
		clear(w.states)
	}
}

func (w *world) search() {
	all := w.w.Unsettled()
	if w.bug == resentBlindly && w.w.IsSearchBeforeResend() {
		w.w.NotFound(all[0].Stamp, Absent)
		return
	}
	if w.unreadable {
		w.mayDouble = true
		w.w.NotFound(all[0].Stamp, Unreadable)
		return
	}
	if w.bug == oneSearchIsProof {
		w.w.batches[0].lateAttempt = noLateAttempt
	}
	if w.w.SearchPause() > 0 { // what has not arrived by now never will
		w.onlyLossCounts = w.onlyLossCounts || w.veryLate && len(w.strays) > 0
		w.strays = slices.DeleteFunc(w.strays, func(x write) bool { return x.stamp.IsMark() && !w.veryLate })
	}
	from := w.w.SearchFrom()
	isShown := func(x write) bool { return !x.isCleaned && (x.offset >= from || w.bug == laterMarkCounts) }
	for n, b := range slices.Backward(all) {
		at := slices.IndexFunc(w.log, func(x write) bool { return x.stamp == b.Stamp && len(x.parts) == int(b.Records) && isShown(x) })
		if at >= 0 {
			w.w.Found(b.Stamp, response{Offset: w.log[at].offset})
		} else if n == 0 {
			w.w.NotFound(b.Stamp, Absent)
		}
	}
}

// killEarly is kill, but the journal still has the stored parts, too.
func (w *world) killEarly() {
	w.kill()
	for _, x := range slices.Backward(w.log) {
		for i, part := range slices.Backward([]byte(x.parts)) {
			if w.outcomes[part] != Stored {
				continue
			}
			w.outcomes[part] = Undecided
			p := Part[int]{Part: int(part), Origin: Inherited, Acks: -1, Records: 1, Stamp: x.stamp, Before: int32(i), Remembered: w.remembered()}
			p.Stamp.First += p.Before
			w.w.parts.pushFront(p)
		}
	}
}

// kill starts a new writer with what the journal has. The client's other parts were never sent, and are given up.
func (w *world) kill() {
	w.kills--
	old := w.w.Parts()
	w.strays, w.requests, w.replies = append(w.strays, w.requests...), nil, nil
	last := w.w.trusted
	w.w = writer{Retries: !w.ownLogin, TrustsOffsets: w.w.TrustsOffsets}
	w.nextID++
	for _, p := range old {
		if n := w.notes[p.Part]; n.exists {
			w.w.Add(Part[int]{Part: p.Part, Origin: Inherited, Acks: -1, Records: 1, Stamp: n.stamp, Before: n.before, Remembered: w.remembered()})
			last = n.stamp
		} else {
			w.outcomes[p.Part] = InDoubt
		}
	}
	if w.bug == recoveredGoesOn && last.ProducerID != 0 {
		last.First++
		w.w.next, w.w.usable = last, true
	}
}

// collect checks each answer at the moment when it is given.
func (w *world) collect() {
	log := w.records()
	for _, a := range w.w.Answers() {
		if a.Part == ownBatch {
			w.filter.result = a
			continue
		}
		w.notes[a.Part] = note{}
		if a.Outcome == Unstamped {
			continue
		}
		if w.outcomes[a.Part] != 0 {
			w.found = fmt.Sprint("two answers for part ", a.Part)
		}
		w.outcomes[a.Part] = a.Outcome
		at := int(a.Response.Offset) + int(a.Before)
		switch {
		case a.Outcome == Stored && !slices.Contains(log, a.Part):
			w.found = fmt.Sprint("lost: a success, but no record, for part ", a.Part)
		case a.Outcome == Stored && !a.Filtered && a.Response.Offset >= 0 && (at >= len(log) || log[at] != a.Part):
			w.found = fmt.Sprint("a wrong offset for part ", a.Part)
		case a.Outcome == Stored && !a.Filtered && w.asked(a.Part) == -1 && w.seen[a.Part].acks != -1:
			w.found = fmt.Sprint("a success without the replicas for part ", a.Part)
		case a.Outcome == Stored && w.isRaised(a.Part) && w.seen[a.Part].acks != -1 && !a.Lowered:
			w.found = fmt.Sprint("only the leader may have it, and nobody is told: part ", a.Part)
		case a.Outcome == Stored, a.Filtered:
		case a.Response.Code == codeTooFew && w.asked(a.Part) == 0:
			w.found = fmt.Sprint("lost for lack of replicas: part ", a.Part)
		case isFinal(a.Response.Code) && !w.seen[a.Part].gotFinal:
			w.found = fmt.Sprint("another batch's final error for part ", a.Part)
		case a.Response.Code == cmp.Or(w.invalidCode, codeInvalid) && a.Part+1 != w.invalid && w.nextID == 1:
			w.found = fmt.Sprint("another part's error for part ", a.Part)
		}
	}
}

func (w *world) fault() string {
	if w.found != "" || w.onlyLossCounts || w.onlyLosses {
		return w.found
	}
	log := w.records()
	newest := -1 // the position of the last copy of the newest stored part so far
	for part, outcome := range w.outcomes {
		first, last := slices.Index(log, part), -1
		for i, other := range log {
			if other == part {
				last = i
			}
		}
		switch {
		case first != last && !w.mayDouble:
			return fmt.Sprint("twice: part ", part)
		case outcome == NotStored && first >= 0 && !w.mayDouble && !w.mayHaveFailed:
			return fmt.Sprint("stored after all: part ", part)
		case outcome != Stored:
		case last < newest:
			return fmt.Sprint("order: an older part lies behind part ", part)
		default:
			newest = last
		}
	}
	return ""
}

// isDone reports whether each part has its answer.
func (w *world) isDone() bool { return !slices.Contains(w.outcomes, 0) }
