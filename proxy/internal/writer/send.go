package writer

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/writer/core"
)

// flight is a request on a link.
type flight struct {
	version       int16
	correlationID int32
	chunk         *frame.Chunk // holds the request until the broker has read it; nil for none

	// A Produce request has batches, with at most one for each writer.
	batches []outgoing
	bytes   int
	// Another request has reply. It gets the response without the length prefix, or nil. The lock is held.
	reply func(response []byte)
}

// outgoing is a batch in a flight.
type outgoing struct {
	writer   *Writer
	ticket   core.Ticket
	answered bool

	// These are valid only until the flight is posted.
	first   *Part
	records []byte
	joined  *frame.Chunk // holds records if the batch has several parts
	again   bool
}

var flights = sync.Pool{New: func() any { return new(flight) }}

// keptBatches is the most batches for which a flight's memory is used again.
const keptBatches = 512

func (f *flight) release() {
	if f.chunk != nil {
		f.chunk.Release()
	}
	if len(f.batches) <= keptBatches {
		clear(f.batches)
		*f = flight{batches: f.batches[:0]}
		flights.Put(f)
	}
}

// Send sends all that the writers may send now. Each request takes one batch of each. The lock is held.
func (s *Set) Send() {
	if len(s.ready) == 0 {
		return
	}
	now := s.cfg.Clock.Now()
	for len(s.ready) > 0 {
		more := s.ready[:0]
		for _, w := range s.ready {
			w.isReady = s.sendNext(w, now)
			if w.isReady {
				more = append(more, w)
			}
		}
		s.ready = more
		s.postBuilt(s.home)
		for _, l := range s.links {
			s.postBuilt(l)
		}
	}
}

// sendNext puts a writer's next batch into the request that is being built. It reports whether the writer may have more.
func (s *Set) sendNext(w *Writer, now int64) bool {
	if w.busyAt < 0 || len(w.holds) > 0 || s.closed || s.isAbandoned {
		return false
	}
	l := s.linkFor(w)
	if l == nil {
		return false
	}
	switch need := w.core.Need(); need {
	case core.Search:
		s.search(w, l)
		return false
	case core.Epoch, core.ProducerID:
		if !s.begin(w, need) {
			return false
		}
	}
	plan := w.core.Plan(now)
	if plan.Parts == nil {
		s.wakeAt(plan.NotBefore, now)
		return false
	}
	if !plan.Again && s.isTooLate(w, now) {
		return false
	}
	out := outgoing{writer: w, first: plan.Parts[0].Of, records: plan.Parts[0].Of.Batch, again: plan.Again}
	if len(plan.Parts) > 1 {
		var err error
		out.records, out.joined, err = join(plan.Parts)
		if err != nil && plan.Again { // they were joined before, so this is not expected
			s.fail(w, lost)
			return false
		}
		if err != nil {
			w.core.Halve(plan)
			return true
		}
	}
	out.ticket = w.core.Send(plan, now)
	if !plan.Again {
		s.watchLag(w, plan.Parts[0].Of, now)
		s.stamp(w, plan.Parts)
	}
	if out.joined != nil {
		writeStamp(out.records, out.first.Stamp)
	}
	w.sentOn = l
	s.build(l, out)
	return true
}

// join returns one batch with the records of several parts, and the chunk that the caller must release.
func join(parts []core.Part[*Part]) ([]byte, *frame.Chunk, error) {
	all, size := make([][]byte, len(parts)), 0
	for i := range parts {
		all[i] = parts[i].Of.Batch
		size += len(all[i])
	}
	room := frame.NewChunk(size + size/8)
	joined, err := records.Join(room.Bytes(), all)
	if err != nil {
		room.Release()
		return nil, nil, err
	}
	return joined, room, nil
}

// stamp writes the stamps into the parts of a new batch. Each has the sequence numbers of its own records. So it can
// be written again by itself, if the joined batch is gone by then.
func (s *Set) stamp(w *Writer, parts []core.Part[*Part]) {
	newest := int64(step.UnknownTimestamp)
	for i := range parts {
		newest = max(newest, parts[i].Of.header.MaxTimestamp)
	}
	for i := range parts {
		p := parts[i].Of
		p.Newest = newest
		s.setWaiting(p, false)
		if p.Origin == core.Fresh {
			p.Stamp, p.Before, p.Near = parts[i].Stamp, parts[i].Before, w.lastOffset
			writeStamp(p.Batch, p.Stamp)
			s.owner.Stamped(p)
		}
	}
}

func writeStamp(batch []byte, s core.Stamp) { wire.StampBatch(batch, s.ProducerID, s.Epoch, s.First) }

func (s *Set) setWaiting(p *Part, waits bool) {
	switch {
	case waits == p.waits:
	case waits:
		s.waitingBytes += len(p.Batch)
	default:
		s.waitingBytes -= len(p.Batch)
	}
	p.waits = waits
}

// wakeAt makes all writers try again at a time, unless that is 0.
func (s *Set) wakeAt(at, now int64) {
	if at == 0 || s.timerAt != 0 && s.timerAt <= at {
		return
	}
	s.timerAt = at
	if s.timer != nil {
		s.timer.Reset(time.Duration(at - now))
		return
	}
	s.timer = time.AfterFunc(time.Duration(at-now), func() {
		s.change(func() {
			s.timerAt = 0
			s.markAllReady()
		})
	})
}

func (s *Set) markAllReady() {
	for _, w := range s.busy {
		s.markReady(w)
	}
}

// maxRequestBytes is the size from which a request of Oncegate's own takes no further batch.
const maxRequestBytes = 4 << 20

// build adds a batch to the next request of a link.
func (s *Set) build(l *link, out outgoing) {
	if f := l.next; f != nil {
		first := &f.batches[0]
		isAlike := first.writer.Version == out.writer.Version && first.acks() == out.acks()
		isFull := f.bytes >= maxRequestBytes && first.first.Request != out.first.Request
		if !isAlike || isFull {
			s.postBuilt(l)
		}
	}
	if l.next == nil {
		l.next = flights.Get().(*flight)
	}
	l.next.batches = append(l.next.batches, out)
	l.next.bytes += len(out.records)
}

func (out *outgoing) acks() int16 {
	if out.writer.lowersAcks {
		return 1
	}
	return out.first.Acks
}

// postBuilt posts the request that was built for a link, if there is one.
func (s *Set) postBuilt(l *link) {
	if l == nil || l.next == nil {
		return
	}
	f := l.next
	l.next = nil
	if slices.ContainsFunc(f.batches, func(out outgoing) bool { return out.again }) {
		s.cfg.Stats.Resent.Add(1)
	}
	first := f.batches[0].first
	if f.isClientsRequest() && l.accepts(first.Request.Version) {
		p := first.Request
		f.version, f.correlationID, f.chunk = p.Version, p.CorrelationID, p.Chunk
		if f.chunk != nil {
			f.chunk.Retain()
		}
		l.post(f, p.Frame)
		return
	}
	l.post(f, s.ownRequest(l, f))
}

// isClientsRequest reports whether a flight has exactly the batches of one of the client's requests.
func (f *flight) isClientsRequest() bool {
	p := f.batches[0].first.Request
	if p == nil || len(p.Batches) != len(f.batches) {
		return false
	}
	for i := range f.batches {
		out := &f.batches[i]
		if out.first.Request != p || !out.first.inFrame || out.joined != nil || out.writer.lowersAcks {
			return false
		}
	}
	return true
}

// Versions of Produce.
const (
	withLeaderHints = 10 // KIP-951; from version 8 on, a response also names the invalid records
	namesByID       = 13
)

// ownRequest returns a Produce request with the batches of a flight. It lies in the flight's chunk.
func (s *Set) ownRequest(l *link, f *flight) []byte {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks = l.produceVersion(f.batches[0].writer.Version), f.batches[0].acks()
	name, size := s.client.Name(), 64
	byHandle := make(map[uint32]int)
	for i := range f.batches {
		out := &f.batches[i]
		w := out.writer
		t, known := byHandle[w.Topic]
		if !known {
			t = len(req.Topics)
			byHandle[w.Topic] = t
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: w.Name, TopicID: w.TopicID})
			size += len(w.Name) + 32
		}
		req.Topics[t].Partitions = append(req.Topics[t].Partitions, kmsg.ProduceRequestTopicPartition{Partition: w.Index, Records: out.records})
		req.TimeoutMillis = max(req.TimeoutMillis, out.first.TimeoutMillis)
		size += len(out.records) + 16
	}
	f.version, f.correlationID, f.chunk = req.Version, wire.OwnCorrelationID, frame.NewChunk(size+len(name))
	request := wire.AppendRequest(f.chunk.Bytes()[:frame.LengthPrefix], f.correlationID, name, req)
	frame.SetLength(request)
	for i := range f.batches {
		if joined := f.batches[i].joined; joined != nil {
			joined.Release()
		}
		f.batches[i].records, f.batches[i].joined = nil, nil
	}
	return request
}
