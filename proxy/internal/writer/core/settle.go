package core

import (
	"slices"

	"github.com/oncegate/oncegate/internal/kafka/produceerr"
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
	Rest    R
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
	Of       T
	Outcome  Outcome
	Response Response[R] // to the part's batch, or to an earlier one if Together is set
	Before   int32       // how many records of that batch come before the part
	Joined   bool        // the batch had other parts
	Resent   bool        // the batch was sent more than once
	Together bool        // all parts have failed with this error
	Filtered bool        // the outcome is the filter's, and there is no Response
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
	b.response = r
	switch m := b.meaning(); m.Outcome {
	case produceerr.Stored:
		b.progress, b.response.Offset = stored, m.Offset
		w.noteSuccess(b, now)
	case produceerr.Unknown:
		b.inDoubt = b.inDoubt || !b.isTurnedAway()
		fallthrough
	default:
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
		return produceerr.Meaning{Offset: -1}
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

func (w *Writer[T, R]) willRetry(r *Response[R]) bool {
	return w.Retries && !w.failing && (r.Lost || r.MayPass || produceerr.PassesByItself(r.Code))
}

func (w *Writer[T, R]) noteSuccess(b *batch[R], now int64) {
	w.trusted, w.trustedUntil = b.Stamp, b.remembered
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

// settle answers the oldest batches, as far as their outcomes are known.
func (w *Writer[T, R]) settle() {
	for len(w.batches) > 0 {
		switch b := &w.batches[0]; {
		case b.progress == inFlight || w.searching:
			return
		case w.told != nil && w.InFlight() == 0:
			w.Fail(*w.told)
		case w.told != nil:
			w.failOldest(*w.told)
		case b.progress == stored:
			w.failing, w.refusedIDs = false, 0
			w.answerOldest(Stored)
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

// maxRefusedIDs is how many producer ids in a row the brokers may refuse before the client gets an error.
const maxRefusedIDs = 3

// decide handles the oldest batch, which has failed. Nothing is in flight.
func (w *Writer[T, R]) decide(b *batch[R]) {
	m := b.meaning()
	isRefusal := m.Cause == produceerr.Records || m.Cause == produceerr.Topic
	switch {
	case w.willRetry(&b.response):
		w.rewind()
	case b.Origin == Claimed:
		w.learnLimit(b)
		w.answerOldest(b.outcome())
	case !isRefusal && !m.AboutSequences():
		w.Fail(b.response)
	case b.Origin == Refill:
		w.answerOldest(InDoubt)
	case b.inDoubt && b.searched == 0: // the error is about this attempt, not about the earlier ones
		w.searching = true
	case b.Origin == Inherited:
		w.answerOldest(b.outcome())
	case m.AboutSequences():
		w.refuseStamp(b)
	case b.Parts > 1 && m.Cause == produceerr.Records:
		w.refuseJoined(b)
	default:
		w.usable = false
		w.answerOldest(b.outcome())
	}
}

// outcome returns what is known of a batch whose client gets an error.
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
		b.progress, b.searched = unsent, 0
	}
}

// refuseStamp handles an error about the producer id, the epoch or the sequence number of the oldest batch.
func (w *Writer[T, R]) refuseStamp(b *batch[R]) {
	// A broker takes the first batch of any new epoch, unless it has something against the producer id.
	if b.Stamp.First == 0 && !b.inDoubt || b.meaning().Cause == produceerr.ProducerID {
		w.needsID = true
		w.refusedIDs++
	}
	if w.refusedIDs >= maxRefusedIDs {
		w.Fail(b.response)
		return
	}
	w.unstamp()
}

// refuseJoined handles the refusal of the oldest batch, which only some of its parts may deserve. The parts that the
// broker blames get the error. If it blames none, the batch is halved until the part to blame goes alone.
func (w *Writer[T, R]) refuseJoined(b *batch[R]) {
	refused, parts := *b, w.parts.all()[:b.Parts]
	isBlamed := func(p *Part[T]) bool {
		return slices.ContainsFunc(refused.response.Invalid, func(i int32) bool { return p.Before <= i && i < p.Before+p.Records })
	}
	kept := len(parts)
	for i := len(parts) - 1; i >= 0; i-- { // move the blamed parts to the front
		if !isBlamed(&parts[i]) {
			kept--
			parts[i], parts[kept] = parts[kept], parts[i]
		}
	}
	for i := range parts[:kept] {
		w.answer(&parts[i], &refused, refused.outcome())
	}
	if kept == 0 {
		halve(parts)
	} else { // newer parts may be refused, too, so they must not hold these up again and again
		for i := kept; i < len(parts); i++ {
			parts[i].MaxParts = len(parts) - kept
		}
	}
	w.learnLimit(&refused)
	w.parts.drop(kept)
	w.stamped -= kept
	w.unstamp()
}

// learnLimit makes the next batches smaller, if the oldest one was too large.
func (w *Writer[T, R]) learnLimit(b *batch[R]) {
	if !produceerr.IsTooLarge(b.response.Code) {
		return
	}
	w.maxBytes = 0
	for _, p := range w.parts.all()[:b.Parts] {
		w.maxBytes += p.Bytes / 2
	}
}

// unstamp makes all parts wait for a new epoch. That includes a stored batch: it would otherwise lie before an
// older one.
func (w *Writer[T, R]) unstamp() {
	for _, p := range w.parts.all()[:w.stamped] {
		w.answers = append(w.answers, Answer[T, R]{Of: p.Of, Outcome: Unstamped})
	}
	clear(w.batches)
	w.batches, w.stamped, w.usable = w.batches[:0], 0, false
}

// answerOldest answers the parts of the oldest batch, and removes it.
func (w *Writer[T, R]) answerOldest(o Outcome) {
	b := &w.batches[0]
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
	w.answers = append(w.answers, Answer[T, R]{Of: p.Of, Outcome: o, Response: b.response, Before: p.Before, Joined: b.Parts > 1, Resent: b.resent})
}

// Fail gives all parts an error. Responses that come later are ignored. While the filter has parts, only its batch fails.
// The caller must then call Fail again after Release.
func (w *Writer[T, R]) Fail(r Response[R]) {
	if len(w.parts.all()) == 0 {
		return
	}
	for len(w.batches) > 0 {
		w.failOldest(r)
	}
	if w.held == 0 {
		w.failParts(w.parts.all(), NotStored, r)
	} else if p := w.parts.all()[:1]; p[0].Origin == Claimed {
		w.failParts(p, NotStored, r)
	}
	w.searching, w.failing, w.trustedUntil, w.told = false, true, 0, nil
}

// failOldest gives the parts of the oldest batch a retriable error, and removes it.
func (w *Writer[T, R]) failOldest(r Response[R]) {
	b := &w.batches[0]
	w.usable, w.trustedUntil = w.usable && b.Origin != Fresh, 0
	w.failParts(w.parts.all()[:b.Parts], b.outcome(), r)
	w.stamped -= b.Parts
	w.batches = slices.Delete(w.batches, 0, 1)
}

// failParts gives the oldest parts a retriable error, and removes them.
func (w *Writer[T, R]) failParts(parts []Part[T], o Outcome, r Response[R]) {
	for _, p := range parts {
		outcome := o
		if p.Origin == Inherited {
			outcome = InDoubt
		}
		w.answers = append(w.answers, Answer[T, R]{Of: p.Of, Outcome: outcome, Response: r, Together: true})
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
		if b := &w.batches[i]; b.inDoubt && b.progress != stored {
			all = append(all, b.Batch)
		}
	}
	return all
}

// Found records that the log has a batch, below the high watermark. r is the success for it. If several are found,
// the oldest must come last.
func (w *Writer[T, R]) Found(s Stamp, r Response[R]) {
	at := slices.IndexFunc(w.batches, func(b batch[R]) bool { return b.Stamp == s })
	if at < 0 || !w.searching {
		return
	}
	w.batches[at].progress, w.batches[at].response = stored, r
	w.searching = at > 0
	w.settle()
}

// NotFound records that the oldest batch, which has this stamp, was not found.
func (w *Writer[T, R]) NotFound(s Stamp, why Searched) {
	if !w.searching || w.batches[0].Stamp != s {
		return
	}
	w.batches[0].searched, w.searching = why, false
	w.settle()
}
