package keying

import (
	"cmp"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/acks0"
	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// A client with acks=0 never retries, so Oncegate does that for it. This file repeats the attempts, as the core
// acks0 says, and returns what remains to be forwarded. The client's next request waits meanwhile.

var keysNotInTime = notices.Notice{
	What:   "messages with acks=0 are stored without a check of their ids while the ids or Kafka's replicas are not available, since their client would not send them again",
	Remedy: "set acks=all in the client",
}

// acks0Batch is one batch of a request with acks=0.
type acks0Batch struct {
	acks0.Batch
	attempts attempts
	done     []bool // see attempts.done
}

// acks0Request is a request with acks=0, and the state of its batches.
type acks0Request struct {
	frame   []byte
	view    wire.Produce
	batches []acks0Batch
}

// NoticeForwarded says why the rules are not applied to a request with acks=0 that is forwarded as it came.
func (s *Step) NoticeForwarded(tooLarge bool) {
	if s.cfg.Keys == nil {
		return
	}
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		switch rule := s.keyRule(part.Topic, part.TopicID); {
		case rule == nil:
		case tooLarge:
			s.skipKeys(part, keysUnreadable)
		case rule.Observe:
			s.skipKeys(part, keysUnanswered)
		}
	}
}

// WriteAcks0 checks the ids of a request with acks=0, and writes its batches. It returns a request with what
// remains to be forwarded, or nil. The view is of that request.
//
// group is nil unless the request was joined from several. A joined batch that would be forwarded or refused
// is put off instead, so that its parts are tried alone. But if some of it is stored, the rest is forwarded,
// since its parts would not know that.
func (s *Step) WriteAcks0(request []byte, group *step.Group) (rest []byte, err error) {
	r := &acks0Request{frame: request}
	if err := r.view.Peek(request[frame.LengthPrefix:]); err != nil {
		return nil, err
	}
	r.batches = make([]acks0Batch, len(r.view.Partitions))
	if err := s.retryAcks0(r, group); err != nil {
		return nil, err
	}
	if group != nil {
		r.putOffUnwritten(group)
	}
	return s.restOf(r)
}

// retryAcks0 makes attempts until no batch is left to be written. It fails only if the connection has ended.
func (s *Step) retryAcks0(r *acks0Request, group *step.Group) error {
	k, began := s.cfg.Keys, time.Now()
	isLate := s.cfg.Draining.Load() && k.IsShutdownLate(began)
	for i := range r.batches {
		if isLate || k.IsPaused(r.partition(i), began) {
			r.batches[i].Next = acks0.GiveUp
		}
	}
	for {
		s.dropStranded(r)
		request, indexes, err := r.only(s.view, acks0.Write)
		if request == nil {
			return nil
		}
		if err == nil {
			p := &step.Request{
				Version: s.view.Header.Version, Since: s.cfg.Clock.Now(), Acks0: true,
				Frame: request, Sent: request, Group: group.Subset(indexes),
			}
			err = s.attemptAcks0(p, r.at(indexes))
		}
		if err != nil && s.client.Ctx.Err() != nil {
			return err
		}
		took := time.Since(began).Milliseconds()
		for _, i := range indexes {
			b := &r.batches[i]
			pause := b.EndAttempt(took, b.done != nil && !slices.Contains(b.done, false))
			if pause > 0 {
				k.Pause(r.partition(i), time.Now().Add(time.Duration(pause)*time.Millisecond))
			}
		}
	}
}

// dropStranded drops the batches whose leader has moved, if the client logs in itself. Its login can't follow
// the leader. Forwarding such a batch would make the former leader end the connection, and the backlog of the
// other partitions would be lost, too.
func (s *Step) dropStranded(r *acks0Request) {
	if !s.login.IsPassthrough() {
		return
	}
	for i := range r.batches {
		part := &r.view.Partitions[i]
		if r.batches[i].Next == acks0.Write && s.LeaderChange.HasMoved(part) {
			r.batches[i].Next = acks0.Done
			s.LeaderChange.Stranded(part)
		}
	}
}

// putOffUnwritten tells a group which of its batches have to be tried part by part.
func (r *acks0Request) putOffUnwritten(group *step.Group) {
	for i := range r.batches {
		b, j := &r.batches[i], group.Joined[i]
		switch {
		case j.Action == joinplan.Respond && b.Next == acks0.Done:
		case j.Action == joinplan.Respond && b.Next == acks0.GiveUp && b.done != nil:
			j.Forwarded = true
		default:
			j.Action = cmp.Or(j.Action, joinplan.Split)
			b.Next = acks0.Done
		}
	}
}

// restOf returns a request with the records that remain to be forwarded, or nil. It counts those that are unchecked.
func (s *Step) restOf(r *acks0Request) ([]byte, error) {
	rest, indexes, err := r.only(s.view, acks0.Forward, acks0.GiveUp)
	if rest == nil || err != nil {
		return nil, err
	}
	batches := r.at(indexes)
	rest = withoutDone(s.view, rest, batches)
	for i, b := range batches {
		part := &s.view.Partitions[i]
		switch rule := s.keyRule(part.Topic, part.TopicID); {
		case rule == nil:
		case rule.Observe:
			s.skipKeys(part, keysUnanswered)
		case b.Next == acks0.GiveUp:
			s.cfg.Stats.KeysUnchecked.Add(uint64(max(0, part.Batch.RecordCount)))
			s.noticeRule(part, keysNotInTime)
		}
	}
	return rest, nil
}

// withoutDone returns the request in v without the records that attempts have written.
func withoutDone(v *step.View, request []byte, batches []*acks0Batch) []byte {
	var shorter step.Replacements
	for i, b := range batches {
		if b.done == nil {
			continue
		}
		decoded, err := records.Decode(v.RecordsOf(i))
		if err != nil {
			continue
		}
		rest, err := decoded.Subset(func(n int) bool { return !b.done[n] })
		if err == nil {
			shorter.Add(i, rest)
		}
	}
	p := step.Request{Frame: request}
	if v.Replace(&p, shorter) != nil {
		return request
	}
	return p.Frame
}

// only returns a copy of the request with the batches that have one of some actions, and their indexes. It reads
// the copy into v. It returns nil if there is no such batch.
func (r *acks0Request) only(v *step.View, actions ...acks0.Action) (request []byte, indexes []int, err error) {
	keep := func(i int) bool { return slices.Contains(actions, r.batches[i].Next) }
	for i := range r.batches {
		if keep(i) {
			indexes = append(indexes, i)
		}
	}
	if indexes == nil {
		return nil, nil, nil
	}
	request = r.view.AppendSplit(make([]byte, frame.LengthPrefix, len(r.frame)), r.frame[frame.LengthPrefix:], keep)
	frame.SetLength(request)
	return request, indexes, v.Read(request)
}

// at returns the batches with some indexes.
func (r *acks0Request) at(indexes []int) []*acks0Batch {
	batches := make([]*acks0Batch, len(indexes))
	for n, i := range indexes {
		batches[n] = &r.batches[i]
	}
	return batches
}

func (r *acks0Request) partition(i int) keyed.Partition {
	part := &r.view.Partitions[i]
	return keyed.Partition{Topic: string(part.Topic), TopicID: part.TopicID, Index: part.Index}
}
