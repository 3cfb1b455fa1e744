package core

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/produceerr"
)

// Response is a broker's response to a batch.
type Response[R any] struct {
	Code    int16
	Offset  int64
	Invalid []int32 // the indexes of the records that the broker blames
	// Lost is set if the connection has ended instead. Code is then the error for a client that has to be told.
	Lost bool
	// MayPass is set if an error is worth another attempt, although its code is usually the client's business.
	MayPass bool
	// AtLeader is set if a search has found the batch above the high watermark.
	AtLeader bool
	Rest     R
}

// Outcome is what has become of a part.
type Outcome uint8

const (
	Undecided Outcome = iota
	Stored
	NotStored // it is not stored, and never will be
	InDoubt   // it may be stored, now or later
	// Unstamped is not final: the part has no valid stamp, and waits for one of the writer's.
	Unstamped
)

// Answer is the outcome of a part.
type Answer[T, R any] struct {
	Part      T
	Outcome   Outcome
	Response  Response[R] // to the part's batch, or to an earlier one if AllFailed is set
	Before    int32       // how many records of that batch come before the part
	Joined    bool        // the batch had other parts
	Resent    bool        // the batch was sent more than once
	Lowered   bool        // it is stored, but maybe only at the leader
	AllFailed bool        // all parts have failed with this error
	Filtered  bool        // the outcome is the filter's, and there is no Response
	// Lasts is set for the filter's batch, if smaller ones would get the same error.
	Lasts bool
	// StampRefusal is set if the part is stored without its stamp. It is the error that it has got with the stamp.
	StampRefusal int16
}

// Answers returns the outcomes since its last call. The slice is valid until the next change.
func (w *Writer[T, R]) Answers() []Answer[T, R] {
	all := w.answers
	w.answers = w.answers[:0]
	if cap(all) > keptItems {
		w.answers = nil
	}
	return all
}

// Respond records the response to an attempt. It returns true if the leader has to be found anew, since the writer
// will send the batch again.
func (w *Writer[T, R]) Respond(t Ticket, r Response[R], now int64) (seekLeader bool) {
	at := slices.IndexFunc(w.batches, func(b batch[R]) bool { return b.ticket == t && b.progress == inFlight })
	if at < 0 { // its parts have failed meanwhile
		return false
	}
	b := &w.batches[at]
	b.response, b.answeredAt, b.hasExpired = r, now, now >= b.remembered
	// A request whose connection has ended may still lie in a socket, and reach the broker at any later time.
	w.mayRecur = w.mayRecur || r.Lost && b.Origin == Fresh
	if r.Lost && b.Stamp.IsMark() {
		b.lateAttempt, w.waitedFor = unanswered, Stamp{}
	}
	if !b.isLowered {
		w.lacksReplicas = produceerr.LacksReplicas(r.Code)
	}
	switch m := b.meaning(); m.Outcome {
	case produceerr.Stored:
		b.progress, b.response.Offset = stored, m.Offset
		w.noteSuccess(b, now)
	case produceerr.Unknown:
		b.inDoubt = b.inDoubt || !(w.TrustsOffsets && b.isTurnedAway())
		fallthrough
	default:
		// One failure usually hits all batches in flight. Only the first of them starts the search for the leader.
		seekLeader = w.willRetry(&r) && !slices.ContainsFunc(w.batches, func(other batch[R]) bool {
			return other.progress == failed && w.willRetry(&other.response)
		})
		b.progress = failed
	}
	w.settle()
	return seekLeader && len(w.batches) > 0
}

// meaning returns what the batch's last response means.
func (b *batch[R]) meaning() produceerr.Meaning {
	r := produceerr.Response{Code: b.response.Code, Offset: b.response.Offset}
	switch {
	case b.response.Lost:
		return produceerr.Meaning{Offset: -1, Retry: produceerr.Always}
	case b.Origin == Claimed:
		r.Slot = produceerr.Mixed
	}
	return produceerr.Of(r)
}

// isTurnedAway reports whether the last attempt for one of the writer's own stamps came after the leader had moved.
func (b *batch[R]) isTurnedAway() bool {
	r := produceerr.Response{Code: b.response.Code, Offset: b.response.Offset}
	return b.Origin == Fresh && !b.response.Lost && r.IsTurnedAway()
}

// willRetry reports whether the writer hides an error from its client, and sends the batch again. It does not once the
// client has got a retriable error: the client's own retries are then on their way.
func (w *Writer[T, R]) willRetry(r *Response[R]) bool {
	return w.Retries && !w.failing && (r.Lost || r.MayPass || produceerr.PassesByItself(r.Code))
}

// noteSuccess records what a success shows: that the leader has the producer's state, and how long a round trip takes.
func (w *Writer[T, R]) noteSuccess(b *batch[R], now int64) {
	if !b.isBare() {
		w.trusted, w.trustedUntil = b.Stamp, b.remembered
	}
	// One slow response must not count for long, so the estimate rises slowly.
	took := max(1, now-b.sentAt)
	if w.roundTrip > 0 {
		took = min(took, w.roundTrip+w.roundTrip/8+millisecond/10)
	}
	w.roundTrip = took
	// A program with a fixed number of senders now sends as many new parts. If the first left alone, the others would wait.
	if b.Parts > 1 {
		w.lingersUntil = now + w.roundTrip/lingersPerTrip
	}
}

// settle answers the oldest batches, as far as their outcomes are known. A later batch waits even if it is stored, since an
// error for an older one may make it go again.
func (w *Writer[T, R]) settle() {
	for len(w.batches) > 0 {
		switch b := &w.batches[0]; {
		case b.progress == inFlight || w.searching:
			return
		case w.told != nil && w.InFlight() == 0:
			w.Fail(*w.told)
		case w.told != nil:
			w.failOldest(*w.told)
		case b.progress == stored && b.isLowered && b.Origin == Claimed:
			// Only the leader has it, so its ids must not count as stored.
			w.answerOldest(InDoubt)
		case b.progress == stored:
			w.failing, w.refusedIDs, w.refusedAlone = false, 0, 0
			w.answerOldest(Stored)
		case b.progress == unsent && b.mustLook:
			w.searching = true
		case b.progress == failed && w.InFlight() == 0:
			w.decide(b)
		case b.progress == failed && !w.Retries && b.meaning().Cause == produceerr.NotLeader:
			// The client has to follow the leader. The later it learns that, the more it sends to the former one.
			told := b.response
			w.told = &told
		default:
			return
		}
	}
}

// decide chooses what follows a broker's error, so that no record is stored twice or out of order, and no client is told anything
// untrue. The oldest batch goes again, is searched for in the log, gets another stamp, or its clients get the error. It is called
// only once nothing is in flight, since the later batches share that fate.
//
// The order of the cases matters. A batch in doubt is searched for before any case that gives its parts a new stamp or a
// final error. Otherwise a stored part could be written twice, or be reported as not stored.
func (w *Writer[T, R]) decide(b *batch[R]) {
	m := b.meaning()
	switch {
	case b.needsLowering():
		w.lower()
	case w.missesFollowers(b) && b.isMarkAtLeader():
		b.progress, b.isLowered = stored, true
	case w.missesFollowers(b), w.willRetry(&b.response):
		w.rewind()
		w.lookBeforeResending()
	// Another batch may have filled its slot. Only the filter can judge the error.
	case b.Origin == Claimed:
		w.refuseClaimed(b)
	case w.failsAloneForAcks0(b):
		w.refuse(b)
	// The error is retriable. If only this batch got it, the later ones would overtake its retry.
	case !m.BelongsToBatch() && !m.AboutSequences():
		w.Fail(b.response)
	// The slot may hold other records. The part's owner reads it.
	case b.Origin == Refill:
		w.answerOldest(InDoubt)
	// As after UNKNOWN_SERVER_ERROR. Nobody knows what is stored, so all parts get the error.
	case b.Origin == Fresh && m.BelongsToBatch() && m.Outcome == produceerr.Unknown:
		w.refuse(b) // it may be stored, so no part of it is sent again
	case b.inDoubt && b.searched == 0 && !b.isBare(): // the error is about this attempt, not about the earlier ones
		w.searching = true
	// It may not get another stamp, since its receipt names this one.
	case b.Origin == Inherited:
		w.answerOldest(b.outcome())
	case m.AboutSequences():
		w.refuseStamp(b)
	case m.MayRefuseStamps() && !b.isBare():
		w.tryBare(b)
	case w.mayHalve(b):
		w.refuseJoined(b)
	default:
		w.refuse(b)
	}
}

// outcome returns what is known of a batch whose client gets an error. Even a stored batch is in doubt then: its client gets
// no success, and so will send it again.
func (b *batch[R]) outcome() Outcome {
	if b.progress == stored || b.progress == inFlight || b.inDoubt && b.searched != Absent {
		return InDoubt
	}
	return NotStored
}

// rewind makes all batches go again. That includes a stored one: a broker that has forgotten the producer would store
// the older ones after it. The first goes alone, since the next leader may not be ready.
func (w *Writer[T, R]) rewind() {
	w.trustedUntil = 0
	for i := range w.batches {
		b := &w.batches[i]
		b.inDoubt = b.inDoubt || b.progress == stored
		b.progress, b.searched, b.mustLook = unsent, 0, b.mayBeMarkedInLog()
	}
}

// answerOldest answers the parts of the oldest batch, and removes it.
func (w *Writer[T, R]) answerOldest(o Outcome) {
	b := &w.batches[0]
	w.mayRecur = w.mayRecur || o == InDoubt && b.Origin == Fresh
	if o == Stored && b.Origin == Inherited && b.Stamp.IsMark() {
		w.lastMark, w.lastMarkAt = b.Stamp, b.response.Offset
	}
	parts := w.parts.all()[:b.Parts]
	before := parts[0].Before // an inherited batch may lack its first parts
	for i := range parts {
		parts[i].Before -= before
		w.answer(&parts[i], b, o)
	}
	w.parts.drop(b.Parts)
	w.stamped -= b.Parts
	w.batches = slices.Delete(w.batches, 0, 1)
}

func (w *Writer[T, R]) answer(p *Part[T], b *batch[R], o Outcome) {
	a := Answer[T, R]{Part: p.Part, Outcome: o, Response: b.response, Before: p.Before, Joined: b.Parts > 1, Resent: b.resent}
	if o == Stored {
		a.StampRefusal, a.Lowered = b.stampRefusal, b.isLowered
	}
	w.answers = append(w.answers, a)
}

// Reserve gives stamps to the parts that wait, and returns them. The caller must call Fail next. All parts are then in doubt, as if
// they had been sent. So the client's first retry has them written in their first order, even if it retries them backwards.
//
// The libraries that do so have no more than five requests in flight. A longer backlog gets no stamps, since its receipts would
// push out those of batches that are stored.
func (w *Writer[T, R]) Reserve() []Part[T] {
	if len(w.parts.all()) > MaxInFlight {
		return nil
	}
	waiting, reserved := w.Waiting(), 0
	for w.inFilter == 0 && reserved < len(waiting) && waiting[reserved].Origin == Fresh && !waiting[reserved].Acks0 && w.canStamp(&waiting[reserved]) {
		n, _ := w.joinable(waiting[reserved:])
		w.addBatch(waiting[reserved : reserved+n])
		reserved += n
	}
	if reserved == 0 {
		return nil
	}
	for i := range w.batches { // no later stamp can be filled before theirs
		w.batches[i].inDoubt, w.batches[i].searched = true, 0
	}
	return waiting[:reserved]
}

// Fail gives all parts an error. Responses that come later are ignored. While the filter has parts, only its batch fails.
// The caller must then call Fail again after EndFilter.
func (w *Writer[T, R]) Fail(r Response[R]) {
	if len(w.parts.all()) == 0 {
		return
	}
	for len(w.batches) > 0 {
		w.failOldest(r)
	}
	if w.inFilter == 0 {
		w.failParts(w.parts.all(), NotStored, r)
	} else if p := w.parts.all()[:1]; p[0].Origin == Claimed {
		w.failParts(p, NotStored, r)
	}
	w.searching, w.failing, w.trustedUntil, w.told = false, true, 0, nil
}

// failOldest gives the parts of the oldest batch a retriable error, and removes it.
func (w *Writer[T, R]) failOldest(r Response[R]) {
	b := &w.batches[0]
	// Nobody knows which sequence number the broker expects after a fresh batch that has failed.
	w.usable, w.trustedUntil = w.usable && b.Origin != Fresh, 0
	w.mayRecur = w.mayRecur || b.outcome() == InDoubt && b.Origin == Fresh
	w.failParts(w.parts.all()[:b.Parts], b.outcome(), r)
	w.stamped -= b.Parts
	w.batches = slices.Delete(w.batches, 0, 1)
}

// failParts gives the oldest parts a retriable error, and removes them.
func (w *Writer[T, R]) failParts(parts []Part[T], o Outcome, r Response[R]) {
	for _, p := range parts {
		outcome := o
		// An earlier writer has sent it, even if this one has not.
		if p.Origin == Inherited {
			outcome = InDoubt
		}
		w.answers = append(w.answers, Answer[T, R]{Part: p.Part, Outcome: outcome, Response: r, AllFailed: true})
	}
	w.parts.drop(len(parts))
}

// Searched is the result of a search that has not found a batch.
type Searched uint8

const (
	Absent     Searched = iota + 1 // the log does not have it
	Unreadable                     // the log can't be read
)

// Unsettled returns the batches to search for, oldest first. The first has the first parts.
func (w *Writer[T, R]) Unsettled() (all []Batch) {
	for i := range w.batches {
		if b := &w.batches[i]; (b.inDoubt || b.mustLook) && b.progress != stored {
			all = append(all, b.Batch)
		}
	}
	return all
}

// Found records that the log has a batch. r is what a broker that remembers it would
// answer: a success, or an error if another batch fills its slot. If several are found, the oldest must come last.
func (w *Writer[T, R]) Found(s Stamp, r Response[R]) {
	at := slices.IndexFunc(w.batches, func(b batch[R]) bool { return b.Stamp == s })
	if at < 0 || !w.searching {
		return
	}
	b := &w.batches[at]
	b.progress, b.response, b.resent = stored, r, true
	b.isLowered = b.isLowered || r.AtLeader
	if b.meaning().Outcome != produceerr.Stored {
		b.progress = failed
	}
	w.searching = at > 0
	w.settle()
}

// NotFound records that a search has not found the oldest batch, which has this stamp. If the search came before a resend, all
// batches are now sent again. If it came after a broker's refusal, decide goes on with that error.
//
// A batch with a mark may need another search first; see missMark.
func (w *Writer[T, R]) NotFound(s Stamp, why Searched) {
	if !w.searching || w.batches[0].Stamp != s || s.IsMark() && !w.missMark(why) {
		return
	}
	if w.IsSearchBeforeResend() { // the later batches must follow it, so none of them is looked for
		w.rewind()
		w.batches[0].mustLook = false
	} else {
		w.batches[0].searched = why
	}
	w.searching = false
	w.settle()
}
