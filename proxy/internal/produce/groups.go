package produce

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/producerids"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// Package coalesce joins several requests into one. This file has the pipeline's methods for that.

// Joining says whether a batch may be joined with others, judged by its header.
type Joining uint8

const (
	Never     Joining = iota // it goes with its own request
	InOrder                  // it goes with its own request, and no later batch with ids may overtake it
	ByStamp                  // it goes to the writer, which joins it; it need not end a group of batches with ids
	ByIDs                    // its topic has an enforced rule
	codecBits = 7            // of a batch's attributes
)

// MaxInFlight is how many batches of a partition may be in flight before later ones are joined.
const MaxInFlight = producerids.MaxInFlight

// Joining returns the view of the request, and how its batches may be joined: Never, ByStamp or ByIDs.
func (s *Pipeline) Joining() (view *wire.Produce, joining Joining) {
	if s.view.TransactionalID != nil {
		return nil, Never
	}
	for i := range s.view.Partitions {
		one := s.JoiningOf(&s.view.Partitions[i])
		if one != InOrder {
			joining = max(joining, one)
		}
		if joining == ByIDs || joining == ByStamp && s.cfg.Keys == nil {
			break
		}
	}
	return &s.view.Produce, joining
}

// JoiningOf returns how one batch may be joined. It assumes the acks of the current request.
func (s *Pipeline) JoiningOf(part *wire.ProducePartition) Joining {
	plain := part.Problem == wire.BatchOK && part.Batch.Attributes&^codecBits == 0
	hasRule, keptApart := s.keying.JoinConditions(part)
	switch {
	case hasRule && plain && !keptApart:
		return ByIDs
	case hasRule:
		return InOrder
	case plain && s.view.Acks != 0 && s.stamping.WouldStamp(part):
		return ByStamp
	}
	return Never
}

// MayBeRetry reports whether a batch without a producer id may be a retry. Each such batch costs extra requests.
func (s *Pipeline) MayBeRetry(part *wire.ProducePartition) bool { return s.stamping.MayBeRetry(part) }

// LacksRead reports whether the user is known to lack READ on a batch's topic. The retry of a part of a joined batch
// is then stored again.
func (s *Pipeline) LacksRead(part *wire.ProducePartition) bool { return s.ask.LacksRead(part) }

// Waited says how a request has waited for the responses to earlier ones.
type Waited struct {
	Trip   time.Duration // how long the broker took for them; 0 if the request has not waited
	ForIDs bool          // it has waited for a batch with ids
	Full   bool          // it has waited because too many batches were in flight
}

// AwaitEarlierResponses waits for the responses that Decide would wait for. If oneSlot is set, it also waits for all
// batches with ids in the request's partitions.
func (s *Pipeline) AwaitEarlierResponses(oneSlot bool) (w Waited, err error) {
	since, queued := s.oldestInFlight()
	if queued == 0 {
		return w, nil
	}
	w.ForIDs, err = s.keying.AwaitEarlierBatches(oneSlot)
	for err == nil && queued >= MaxInFlight && s.isFull(&s.view.Partitions[0]) {
		w.Full = true
		err = s.pids.AwaitResponse()
	}
	if w.ForIDs || w.Full {
		w.Trip = max(1, time.Duration(s.cfg.Clock.Now()-since))
	}
	return w, err
}

// oldestInFlight returns when the oldest request without a response came, and how many there are, up to MaxInFlight.
func (s *Pipeline) oldestInFlight() (since int64, queued int) {
	s.conn.Lock()
	defer s.conn.Unlock()
	for queued < MaxInFlight && s.conn.Queued(queued) != nil {
		queued++
	}
	if queued > 0 {
		since = s.conn.Queued(0).Since
	}
	return since, queued
}

// isFull reports whether a batch without a producer id would have to wait for one of Oncegate's producer ids.
func (s *Pipeline) isFull(part *wire.ProducePartition) bool {
	limit := s.pids.Limit()
	if part.Batch.ProducerID >= 0 || len(s.pids.All()) < limit {
		return false
	}
	topic, count := s.client.Topics.Known(part.Topic, part.TopicID), 0
	s.conn.Lock()
	defer s.conn.Unlock()
	for i := 0; s.conn.Queued(i) != nil && count < limit; i++ {
		p := s.conn.Queued(i)
		for j := range p.Stamps {
			at := &p.Stamps[j].Place
			if at.Partition == part.Index && at.Topic == topic && p.Batches[j].Disposition == step.Keyed {
				count++
				break
			}
		}
	}
	return count >= limit
}

// ReadWaiting calls Read, Joining and Memory for a waiting request. ok reports whether it may be joined.
func (s *Pipeline) ReadWaiting(request []byte) (view *wire.Produce, memory int64, ok bool) {
	if s.view.Read(request) != nil {
		return nil, 0, false
	}
	view, joining := s.Joining()
	memory, err := s.Memory(int64(len(request)))
	return view, memory, joining != Never && err == nil
}

// takeResponses gives p's batches the responses that they got in a group. It reports whether all have one.
func takeResponses(p *step.Request) bool {
	for i, a := range p.Responses {
		if a != nil {
			p.Batches[i].RespondLocally(*a)
		}
	}
	return p.Responses != nil && !slices.Contains(p.Responses, nil)
}

// postponeUnstamped takes the batches that got none of Oncegate's producer ids out of a group.
func postponeUnstamped(p *step.Request) {
	for i := range p.Batches {
		if p.Batches[i].Disposition == step.Untracked {
			p.Postpone(i, joinplan.Split)
		}
	}
}

// forClient returns the frames that the client gets for the response to p. It splits a group's response.
func forClient(p *step.Request, response []byte) ([]byte, error) {
	if p.Group == nil {
		return response, nil
	}
	return p.Group.Split(p, response)
}
