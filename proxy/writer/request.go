package writer

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// This file builds the batches and requests that the writers send.

// scratch is memory for building a batch or a request.
type scratch struct {
	batches [][]byte
	request kmsg.ProduceRequest
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// addTopic adds a topic without partitions to the request.
func (r *scratch) addTopic(to *Target) {
	all := slices.Grow(r.request.Topics, 1)[:len(r.request.Topics)+1]
	last := &all[len(all)-1]
	*last = kmsg.ProduceRequestTopic{Topic: to.Name, TopicID: to.TopicID, Partitions: last.Partitions[:0]}
	r.request.Topics = all
}

func (r *scratch) release() {
	clear(r.batches)
	for i := range r.request.Topics {
		clear(r.request.Topics[i].Partitions)
	}
	r.batches, r.request = r.batches[:0], kmsg.ProduceRequest{Topics: r.request.Topics[:0]}
	scratches.Put(r)
}

// join returns one batch with the records of several parts, and the chunk that the caller must release. If they can't be
// joined, it returns only how many to try next.
func join(parts []core.Part[*Part]) (joined []byte, room *frame.Chunk, fewer int) {
	r := scratches.Get().(*scratch)
	defer r.release()
	size := 0
	for i := range parts {
		r.batches = append(r.batches, parts[i].Part.Batch)
		size += len(parts[i].Part.Batch)
	}
	room = frame.NewChunk(joinedRoom(size))
	if parts[0].Origin == core.Inherited {
		joined, fewer = records.JoinAgain(room.Bytes(), r.batches)
	} else {
		joined, fewer = records.Join(room.Bytes(), r.batches)
	}
	if joined == nil {
		room.Release()
		return nil, nil, fewer
	}
	return joined, room, 0
}

// joinedRoom returns how large a batch usually gets at most, if its parts have size bytes.
func joinedRoom(size int) int { return size + size/8 }

// maxRequestBytes limits the requests of Oncegate's own. Azure Event Hubs allows little more, and a broker closes the
// connection for a larger request without saying why.
const maxRequestBytes = 1_000_000

// These are upper bounds for what a request has besides its batches, its client id and the names of its topics.
const (
	requestOverhead = 64
	batchOverhead   = 48
)

// build adds a batch to the next request of a link. A request's first batch goes whatever its size.
func (s *Set) build(l *link, out outgoing) {
	if f := l.next; f != nil {
		fits := f.hasRoom(out.writer, len(out.records)) || f.isPartOfClientsRequest(&out)
		if !fits || !l.mayShareRequest(out.writer, out.acks) {
			s.postBuilt(l)
		}
	}
	if l.next == nil {
		l.next = flights.Get().(*flight)
		l.next.bytes = len(s.client.Name()) + requestOverhead
		l.next.whole = out.request()
	}
	if out.request() != l.next.whole {
		l.next.whole = nil
	}
	l.next.batches = append(l.next.batches, out)
	l.next.bytes += out.writer.sizeInRequest(len(out.records))
}

func (w *Writer) sizeInRequest(batchSize int) int { return batchSize + len(w.Name) + batchOverhead }

func (f *flight) hasRoom(w *Writer, batchSize int) bool {
	return f.bytes+w.sizeInRequest(batchSize) <= maxRequestBytes
}

// mayShareRequest reports whether a batch can go in the link's next request, which has one already.
func (l *link) mayShareRequest(w *Writer, acks int16) bool {
	first := &l.next.batches[0]
	return first.writer.Version == w.Version && first.acks == acks && !l.hasPartition(w)
}

// request returns the client's request that has the batch as it is sent, or nil.
func (out *outgoing) request() *step.Request {
	if !out.isUnchanged {
		return nil
	}
	return out.first.Request
}

// isPartOfClientsRequest reports whether one request of the client has a batch, and all those of the flight. The client
// has then chosen the size. But if they are sent again, their size may be what has ended the connection.
func (f *flight) isPartOfClientsRequest(out *outgoing) bool {
	return f.whole != nil && f.whole == out.request() && !out.again
}

// address is a partition as a broker sees it.
type address struct {
	name  string
	id    kafkaid.TopicID // only if the name is unknown
	index int32
}

func (w *Writer) address() address {
	if w.Name == "" {
		return address{id: w.TopicID, index: w.Index}
	}
	return address{name: w.Name, index: w.Index}
}

// hasPartition reports whether the next request has a batch for w's partition. Several writers can have one partition: those of
// an earlier process's clients, or those of a topic and of its successor. Kafka would store only one of their batches, and
// acknowledge all.
func (l *link) hasPartition(w *Writer) bool {
	if l.inNext == nil {
		l.inNext = make(map[address]bool)
	}
	for _, out := range l.next.batches[len(l.inNext):] { // the index is built only here, since most requests have one batch
		l.inNext[out.writer.address()] = true
	}
	return l.inNext[w.address()]
}

// postBuilt posts the request that was built for a link, if there is one.
func (s *Set) postBuilt(l *link) {
	if l == nil || l.next == nil {
		return
	}
	f := l.next
	l.next = nil
	clear(l.inNext)
	if slices.ContainsFunc(f.batches, func(out outgoing) bool { return out.again }) {
		s.cfg.Stats.Resent.Add(1)
	}
	// The client's own frame is sent if it has exactly these batches. Their stamps are written in place, so nothing is
	// copied.
	if p := f.whole; p != nil && len(p.Batches) == len(f.batches) && l.accepts(p.Version) {
		f.version, f.correlationID, f.chunk = p.Version, p.CorrelationID, p.Chunk
		if f.chunk != nil {
			f.chunk.Retain()
		}
		l.post(f, p.Frame)
		return
	}
	l.post(f, s.ownRequest(l, f))
}

// Versions of Produce.
const (
	withLeaderHints = 10 // KIP-951; from version 8 on, a response also names the invalid records
	namesByID       = wire.ProduceByID
)

// ownRequest returns a Produce request with the batches of a flight. It lies in the flight's chunk.
func (s *Set) ownRequest(l *link, f *flight) []byte {
	r := scratches.Get().(*scratch)
	defer r.release()
	req := &r.request
	req.Version, req.Acks = l.produceVersion(f.batches[0].writer.Version), f.batches[0].acks
	byHandle := make(map[uint32]int)
	for i := range f.batches {
		out := &f.batches[i]
		w := out.writer
		t, known := byHandle[w.Topic]
		if !known {
			t = len(req.Topics)
			byHandle[w.Topic] = t
			r.addTopic(&w.Target)
		}
		req.Topics[t].Partitions = append(req.Topics[t].Partitions, kmsg.ProduceRequestTopicPartition{Partition: w.Index, Records: out.records})
		req.TimeoutMillis = max(req.TimeoutMillis, out.first.TimeoutMillis)
	}
	f.version, f.correlationID, f.chunk = req.Version, wire.OwnCorrelationID(), frame.NewChunk(f.bytes)
	request := wire.AppendRequest(f.chunk.Bytes()[:frame.LengthPrefix], f.correlationID, s.client.Name(), req)
	frame.SetLength(request)
	for i := range f.batches {
		if joined := f.batches[i].joined; joined != nil {
			joined.Release()
		}
		f.batches[i].records, f.batches[i].joined = nil, nil
	}
	return request
}
