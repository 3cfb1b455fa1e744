package stamping

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// This file finishes the batches in doubt before a client's next ones; see doubts.go.
//
// An error does not prove that a batch is not stored. Once the client has got one, nothing is sent until it writes to that
// partition again. mayFinish and isLost say when a chain is left to its retries instead.

// finishedChains is what the retries need to know of the chains that a connection has finished. The connection's lock
// guards it.
type finishedChains struct {
	unsure   []*stamp.Copy // see noteLeftOut
	found    []*stamp.Copy // see retry.found; they count only for the request that has waited for them
	throttle int32         // the next retry passes it on

	logStarts map[stamp.Place]int64
}

// finishDoubts waits for the client's other connections where that matters, and then has the writers finish the chains of
// p's partitions. A batch gets an error if its chain does.
func (s *Step) finishDoubts(p *step.Request) error {
	var finishing []int
	hasMoved := false // a chain comes from another connection
	s.conn.Lock()
	s.lastChain.unsure, s.lastChain.found = s.cfg.Receipts.StillOpen(s.lastChain.unsure), nil
	maps.DeleteFunc(s.lastChain.logStarts, func(at stamp.Place, _ int64) bool { return !s.cfg.Receipts.MayHaveRetries(at) })
	s.conn.Unlock()
	for i := range p.Batches {
		if !isForWriter(p, i) || s.set.Failure(s.taken[i]) != nil { // such a batch fails together with the chain
			continue
		}
		at := p.Stamps[i].Place
		likeness := sync.OnceValue(func() stamp.Likeness { return s.likeness(p, i) })
		isRetry := func() bool { return likeness() != stamp.Unlike }
		c, err := s.awaitChain(p, at, likeness)
		if err != nil {
			return err
		}
		if len(c.parts) == 0 {
			continue
		}
		// Kafka alone would not have got the reserved parts. So only a sure retry has them written, and a client whose
		// retries may count as new messages gets no duplicates from them.
		if reserved := c.reserved(); reserved != nil && s.likeness(p, i) != stamp.Proven { // likeness may be older than the chain
			s.cfg.Receipts.Lost(reserved)
			c.parts = slices.DeleteFunc(c.parts, func(d doubt) bool { return d.isReserved })
		}
		mayFinish := s.mayFinish(c, isRetry) && !s.isForOldTopic(c, at, i)
		if mayFinish && !isRetry() && s.isLost(c, i) {
			// If it went ahead of newer values of its record keys, its retries would be stored as duplicates.
			mayFinish = false
			s.cfg.Receipts.Lost(c.copies())
		}
		if s.finish(at, s.taken[i], c, mayFinish, s.MayLower(p, i)) {
			finishing, hasMoved = append(finishing, i), hasMoved || c.from != s.set
		}
	}
	if finishing == nil {
		return nil
	}
	if hasMoved && s.client.SASLPassthrough.Load() {
		// Its writers don't wait for a leader. So the questions about its retries can share the chains' round trip.
		s.AskAhead(p, true)
		_ = s.ask.Reconfirm(&s.view.Partitions[finishing[0]]) // after an error, the retry asks again
	} else {
		defer s.ask.DoubtTopics()
	}
	for _, i := range finishing {
		if err := s.set.AwaitAnswers(s.taken[i]); err != nil {
			return err
		}
		if failure := s.set.Failure(s.taken[i]); failure != nil {
			p.Batches[i].RespondLocally(s.forClient(*failure, s.taken[i].Target))
		}
	}
	return nil
}

// awaitChain takes the chain of a place once no other writer has to finish first. The chain may be empty. Otherwise the
// caller must call finish.
func (s *Step) awaitChain(p *step.Request, at stamp.Place, likeness func() stamp.Likeness) (chain, error) {
	for pause := time.Millisecond; ; pause = backoff.NextLook(pause) {
		if err := s.awaitOpenCopies(at); err != nil || s.cfg.Doubts.IsEmpty() {
			return chain{}, err
		}
		if s.mustWaitForHolders(p, at, likeness) {
			if err := s.conn.Wait(nil, time.After(pause)); s.client.Ctx.Err() != nil {
				return chain{}, err
			}
		} else if c, isTaken := s.takeChain(at); isTaken {
			return c, nil
		}
	}
}

// takeChain takes the chain of a place, unless a writer may still add to it.
func (s *Step) takeChain(at stamp.Place) (c chain, isTaken bool) {
	s.cfg.Doubts.change(at, func(e *placeInDoubt) {
		isTaken = !slices.ContainsFunc(e.holders, func(h *holder) bool { return h.hasChain })
		if !isTaken {
			return
		}
		c = s.cfg.Doubts.remove(e)
		for _, h := range e.holders {
			h.overtaken = h.overtaken || h.set != s.set
		}
		if len(c.parts) > 0 {
			h := e.holderOf(s.set)
			h.until, h.hasChain = math.MaxUint64, true
			s.noteHeld(at)
		}
	})
	return c, isTaken
}

// finish gives a chain to a writer, and reports whether it did. Otherwise the chain is dropped.
func (s *Step) finish(at stamp.Place, w *writer.Writer, c chain, mayFinish, mayLower bool) bool {
	isFinishing := mayFinish && s.cfg.Receipts.BeginFinish(at, c.copies())
	s.conn.Lock()
	if isFinishing {
		for _, d := range c.parts {
			part := d.part(func(part *writer.Part) { s.finished(at, d, c.since, part) })
			if mayLower { // the client's batch waits behind it
				allowLowering(part)
			}
			s.set.Add(w, part)
		}
		s.set.Send()
	}
	until := w.Backlog().Added
	s.cfg.Doubts.change(at, func(e *placeInDoubt) { e.holderOf(s.set).until = until })
	s.deliver()
	return isFinishing
}

// mayFinish reports whether a chain may be sent ahead of the client's next batch. A client on another machine may have
// been at another Oncegate meanwhile, unless it is still connected, or retries here.
//
// A single part that is at rest is left to its retry, which can fill the slot by itself. If it went ahead of a newer
// value of its record key, the retry would be stored as a duplicate. A client that has given up on a silent broker may have
// reported its messages as failed. So its chain waits for a retry, too. So does an old one, since newer values may have been
// written meanwhile.
func (s *Step) mayFinish(c chain, isRetry func() bool) bool {
	switch age := time.Since(c.since); {
	case len(c.parts) == 0, age > s.cfg.Doubts.MaxAge:
		return false
	case len(c.parts) == 1 && c.parts[0].isAtRest, c.from.HasGivenUp(), age > s.cfg.GiveUp:
		return isRetry()
	}
	return s.client.Host == peer.Loopback || c.from == s.set || isRetry()
}

// isForOldTopic reports whether the topic of batch i was created again since a chain has failed. The new topic would store
// the chain, and then its retries too.
func (s *Step) isForOldTopic(c chain, at stamp.Place, i int) bool {
	part := &s.view.Partitions[i]
	return !c.showsTopic && s.ask.Reconfirm(part) == nil && s.client.Topics.Known(part.Topic, part.TopicID) != at.Topic
}

// likeness returns how much batch i looks like a retry. It changes nothing.
func (s *Step) likeness(p *step.Request, i int) stamp.Likeness {
	if p.Acks0 {
		return stamp.Unlike
	}
	digests, err := s.cfg.Receipts.Digest(s.view.RecordsOf(i))
	if err != nil {
		return stamp.Unlike
	}
	return s.cfg.Receipts.Compare(p.Stamps[i].Place, digests)
}

// awaitOpenCopies waits until the open copies of closed connections and of an earlier process are known.
func (s *Step) awaitOpenCopies(at stamp.Place) error {
	for !s.cfg.Receipts.Empty() {
		changed := s.cfg.Receipts.PendingChange(at)
		if changed == nil {
			break
		}
		if err := s.conn.Wait(changed, nil); err != nil {
			return err
		}
	}
	return nil
}

// mustWaitForHolders reports whether another writer has to finish first. A new batch waits only for parts that it
// would overtake for sure. A retry also waits for those in flight. A holder whose leader is overdue is made to give up.
//
// The invariant: when it returns false, no other connection of the client has a chain in this partition, or an unsent part
// that p could overtake. If p is a retry, no other connection has a part in flight either, so all its first attempts have
// their outcomes. There are two exceptions, in which the other connection's parts go after p anyway or keep their order with
// it.
func (s *Step) mustWaitForHolders(p *step.Request, at stamp.Place, likeness func() stamp.Likeness) (mustWait bool) {
	// The holders are copied, since BacklogIn takes a connection's lock, which comes before the lock of Doubts.
	var holders []holder
	s.cfg.Doubts.change(at, func(e *placeInDoubt) {
		for _, h := range e.holders {
			holders = append(holders, *h)
		}
	})
	partition := topics.Partition{Topic: at.Topic, Index: at.Partition}
	for _, h := range holders {
		b := h.set.BacklogIn(partition)
		switch {
		// The parts that made it a holder are done.
		case b.Answered >= h.until:
			s.cfg.Doubts.release(at, h.set, b.Answered)
		// p is queued behind this connection's own parts. But their chain must be whole before it is taken.
		case h.set == s.set:
			mustWait = mustWait || h.hasChain
		// The first exception: p will be queued behind its parts.
		case !h.hasChain && b.Acks0 && s.movesTo(p, h.set):
		// The second: it may be waiting for p, and then both would wait for ever.
		case !h.hasChain && b.IsQueuedBehind && s.isWanted():
		case h.hasChain || b.Unsent || b.MayBeUnread || likeness() != stamp.Unlike:
			// Without proof, p may be the equal message of a script's next run. Nobody would send the unsent parts again.
			h.set.Hurry(partition, likeness() == stamp.Proven || likeness() == stamp.Alike && !b.Unsent)
			mustWait = true
		}
	}
	return mustWait
}

func (s *Step) isWanted() bool {
	s.conn.Lock()
	defer s.conn.Unlock()
	return s.set.IsWanted()
}

// holdOpen makes the client's other connections aware of a writer's parts. The caller holds the connection's lock.
func (s *Step) holdOpen(w *writer.Writer) {
	at := stamp.Place{Client: s.client.Digest(), Topic: w.Topic, Partition: w.Index}
	s.cfg.Doubts.change(at, func(e *placeInDoubt) {
		h := e.holderOf(s.set)
		s.noteHeld(at)
		h.until = max(h.until, w.Backlog().Added)
	})
}

// keepDoubt adds a part to its chain.
func (s *Step) keepDoubt(at stamp.Place, d doubt, failed *writer.Part, since time.Time) {
	until := s.set.BacklogIn(topics.Partition{Topic: at.Topic, Index: at.Partition}).Added
	s.cfg.Doubts.keep(at, d, showsTopic(&failed.Response), since, s.set, until)
	s.cfg.Doubts.mu.Lock()
	defer s.cfg.Doubts.mu.Unlock()
	s.noteHeld(at)
}

// noteHeld remembers a place for Close. The lock of Config.Doubts is held.
func (s *Step) noteHeld(at stamp.Place) {
	if s.held == nil {
		s.held = make(map[stamp.Place]bool)
	}
	s.held[at] = true
}

// finished records the result for a part of a chain.
func (s *Step) finished(at stamp.Place, d doubt, since time.Time, part *writer.Part) {
	defer s.cfg.Receipts.EndFinish(at)
	if part.AllFailed {
		d.isAtRest = d.isAtRest && isAtRest(part)
		d.isReserved = false // it may have been sent by now
		s.keepDoubt(at, d, part, since)
		return
	}
	recordFinished(s.cfg.Receipts, d.copy, part)
	if part.Outcome != core.Stored {
		return
	}
	hadBatch := s.hadBatch(part.To, part.Response, part.Newest)
	s.conn.Lock()
	defer s.conn.Unlock()
	s.lastChain.found = append(s.lastChain.found, d.copy)
	if s.lastChain.logStarts == nil {
		s.lastChain.logStarts = make(map[stamp.Place]int64)
	}
	s.lastChain.logStarts[at] = part.Response.LogStartOffset
	if !hadBatch {
		s.lastChain.unsure = append(s.lastChain.unsure, d.copy)
	}
	if details := part.Response.Details; details != nil {
		s.lastChain.throttle = max(s.lastChain.throttle, details.ThrottleMillis)
	}
}

// recordFinished tells the receipts what has become of an inherited part.
func recordFinished(r *receipts.Table, c *stamp.Copy, part *writer.Part) {
	a := &part.Response
	switch {
	case part.Outcome == core.InDoubt: // the log can't be read
		r.Finished(c, stamp.Taken, step.UnknownOffset)
	case part.Outcome == core.NotStored, a.BaseOffset >= 0 && a.BaseOffset < a.LogStartOffset:
		r.Deleted(c)
	case part.Lowered:
		r.Finished(c, stamp.Taken, searchFrom(part))
	default:
		r.Finished(c, stamp.Stored, a.BaseOffset)
	}
}

// Close is called after the writers are closed.
func (s *Step) Close() {
	s.NoteBacklog(false)
	for at := range s.held {
		s.cfg.Doubts.release(at, s.set, math.MaxUint64)
	}
}
