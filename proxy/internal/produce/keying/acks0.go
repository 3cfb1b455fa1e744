package keying

import (
	"cmp"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/acks0"
	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/leaderchange"
	"github.com/oncegate/oncegate/proxy/internal/produce/passthrough"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// A client with acks=0 never retries, so Oncegate retries for it. This file repeats the attempts, as package acks0
// decides, and returns what remains to be forwarded. The client's next request waits meanwhile.

var acks0Unchecked = notices.Notice{
	What:   "messages with acks=0 are stored without a check of their ids, since ids can't be checked now",
	Remedy: "set acks=all in the client",
}

var acks0IsWeaker = notices.Notice{
	What:   "a rule protects a client with acks=0 only in part: its messages can be lost if a broker goes down, and their ids are sometimes not checked",
	Remedy: "set acks=all in the client; in kafka-go, whose default is acks=0, RequiredAcks: kafka.RequireAll",
}

// acks0Writer writes the requests with acks=0 of one connection.
type acks0Writer struct {
	cfg          *Config
	client       *step.Client
	view         *step.View // the request of the current attempt
	ask          *ask.Broker
	login        *passthrough.Login
	leaderChange *leaderchange.Conn
	rules        *ruleChooser
	report       *reporter
	decider      decider

	current []*acks0Batch // the state of each batch during an attempt; nil otherwise
}

// decider handles an attempt with acks=0 in the same way as any other request. Step implements it.
type decider interface {
	Decide(p *step.Request) error
	WriteRivalLetters(p *step.Request, r *wire.ProduceResponse, v *step.View) error
	recordResponse(p *step.Request, i int, m produceerr.Meaning)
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

// NoticeForwarded gives a notice that says why the rules are not applied to a request with acks=0 that is forwarded
// unchanged.
func (s *Step) NoticeForwarded(tooLarge bool) {
	if s.cfg.Keys == nil {
		return
	}
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		switch rule := s.rules.topicRule(part.Topic, part.TopicID); {
		case rule == nil:
		case tooLarge:
			s.report.skipRule(part, batchUnreadable)
		case rule.Observe:
			s.report.skipRule(part, clientUsesAcks0)
		}
	}
}

// WriteAcks0 checks the ids of a request with acks=0, and writes its batches. It returns a request with what remains
// to be forwarded, or nil. Afterwards the view holds the returned request.
//
// group is nil unless the request was joined from several. If a joined batch would be forwarded or refused, it is
// split instead, and its parts are tried one by one. But if some of its records are stored, the rest is forwarded,
// since the parts would not know which ones are stored.
func (s *Step) WriteAcks0(request []byte, group *step.Group) (rest []byte, err error) {
	return s.acks0.write(request, group)
}

// write implements Step.WriteAcks0.
func (w *acks0Writer) write(request []byte, group *step.Group) (rest []byte, err error) {
	r := &acks0Request{frame: request}
	if err := r.view.Peek(request[frame.LengthPrefix:]); err != nil {
		return nil, err
	}
	r.batches = make([]acks0Batch, len(r.view.Partitions))
	if err := w.retry(r, group); err != nil {
		return nil, err
	}
	if group != nil {
		r.splitUnwritten(group)
	}
	return w.restOf(r)
}

// retry makes attempts until no batch is left to be written. It fails only if the connection has ended.
func (w *acks0Writer) retry(r *acks0Request, group *step.Group) error {
	k := w.cfg.Keys
	began := time.Now()
	isLate := false
	if w.cfg.Draining.Load() {
		k.NoteShutdown(began)
		isLate = k.IsShutdownLate(began)
	}
	for i := range r.batches {
		if isLate || k.IsPaused(r.partition(i), began) {
			r.batches[i].Next = acks0.GiveUp
		}
	}
	for {
		w.dropUnreachable(r)
		request, indexes, err := r.requestFor(w.view, acks0.Write)
		if request == nil {
			return nil
		}
		if err == nil {
			p := &step.Request{
				Version: w.view.Header.Version, Since: w.cfg.Clock.Now(), Acks0: true,
				Frame: request, Sent: request, Group: group.Subset(indexes),
			}
			err = w.attempt(p, r.batchesAt(indexes))
		}
		if err != nil && w.client.Ctx.Err() != nil {
			return err
		}
		took := time.Since(began).Milliseconds()
		for _, i := range indexes {
			b := &r.batches[i]
			allDone := b.done != nil && !slices.Contains(b.done, false)
			pause := b.EndAttempt(took, allDone)
			if pause > 0 {
				k.Pause(r.partition(i), time.Now().Add(time.Duration(pause)*time.Millisecond))
			}
		}
	}
}

// dropUnreachable drops the batches whose leader has moved, if the client logs in itself. Oncegate then has no
// connection to the new leader. Forwarding such a batch would make the former leader end the connection, and the
// backlog of the other partitions would be lost, too.
func (w *acks0Writer) dropUnreachable(r *acks0Request) {
	if !w.login.IsPassthrough() {
		return
	}
	for i := range r.batches {
		part := &r.view.Partitions[i]
		if r.batches[i].Next == acks0.Write && w.leaderChange.HasMoved(part) {
			r.batches[i].Next = acks0.Done
			w.leaderChange.NoteLeaderUnreachable(part)
		}
	}
}

// splitUnwritten tells a group which of its batches have to be split and tried part by part.
func (r *acks0Request) splitUnwritten(group *step.Group) {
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

// restOf returns a request with the records that remain to be forwarded, or nil. It counts the records whose ids are
// not checked.
func (w *acks0Writer) restOf(r *acks0Request) ([]byte, error) {
	rest, indexes, err := r.requestFor(w.view, acks0.Forward, acks0.GiveUp)
	if rest == nil || err != nil {
		return nil, err
	}
	batches := r.batchesAt(indexes)
	rest = withoutDone(w.view, rest, batches)
	for i, b := range batches {
		part := &w.view.Partitions[i]
		switch rule := w.rules.topicRule(part.Topic, part.TopicID); {
		case rule == nil:
		case rule.Observe:
			w.report.skipRule(part, clientUsesAcks0)
		case b.Next == acks0.GiveUp:
			w.cfg.Stats.KeysUnchecked.Add(uint64(max(0, part.Batch.RecordCount)))
			w.report.noticeRule(part, acks0Unchecked)
		}
	}
	return rest, nil
}

// withoutDone returns the request without the records that the attempts have written. v is the view of the request.
func withoutDone(v *step.View, request []byte, batches []*acks0Batch) []byte {
	var shortened step.Replacements
	for i, b := range batches {
		if b.done == nil {
			continue
		}
		decoded, err := records.Open(v.RecordsOf(i))
		if err != nil {
			continue
		}
		rest, err := decoded.Subset(func(n int) bool { return !b.done[n] })
		decoded.Release()
		if err == nil {
			shortened.Add(i, rest)
		}
	}
	p := step.Request{Frame: request}
	if err := v.Replace(&p, shortened); err != nil {
		return request
	}
	return p.Frame
}

// requestFor returns a copy of the request that has only the batches whose next action is one of actions. It also
// returns their indexes, and reads the copy into v. It returns nil if there is no such batch.
func (r *acks0Request) requestFor(v *step.View, actions ...acks0.Action) (request []byte, indexes []int, err error) {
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

// batchesAt returns the batches with the given indexes.
func (r *acks0Request) batchesAt(indexes []int) []*acks0Batch {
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
