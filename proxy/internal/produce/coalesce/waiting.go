package coalesce

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// waiting holds requests that were taken together, until each is answered or routed alone.
type waiting struct {
	*Writer
	requests []*member
	batches  []joinplan.Batch  // those of all requests, also of the ones that are done
	joining  []produce.Joining // of each batch
	places   map[place]int
	serial   bool // it would take round trips to decide the requests one by one
	backlog  bool // see step.Group
	delivery step.Delivery
	done     int   // how many of the oldest requests are finished
	reserved int64 // memory reserved for a frame that was not taken

	// mu is held while a group's response is split, in the goroutine that reads the responses.
	mu    sync.Mutex
	ended bool // the frames are gone
}

// member is one of the waiting requests.
type member struct {
	Request
	view wire.Produce
	at   int // the index of its first batch
}

// codecBits are the bits of a batch's attributes that name its compression codec.
const codecBits = 7

// topic is a topic as a request names it.
type topic struct {
	name string
	id   [16]byte
}

func topicOf(part *wire.ProducePartition) topic { return topic{string(part.Topic), part.TopicID} }

// place is a partition of a topic.
type place struct {
	topic
	partition int32
}

// add appends a request that the pipeline has just read, and retains its chunk.
func (w *waiting) add(r Request) {
	if r.Chunk != nil {
		r.Chunk.Retain()
	}
	r.Delivery = &w.delivery
	m := &member{Request: r, at: len(w.batches)}
	m.view.Peek(r.Frame[frame.LengthPrefix:])
	if w.places == nil {
		w.places = make(map[place]int)
	}
	for i := range m.view.Partitions {
		part := &m.view.Partitions[i]
		h, at := &part.Batch, place{topicOf(part), part.Index}
		if _, known := w.places[at]; !known {
			w.places[at] = len(w.places)
		}
		b := joinplan.Batch{
			Request: len(w.requests), Place: w.places[at], BaseSequence: h.BaseSequence, Records: h.RecordCount, Bytes: part.End - part.Start,
			Kind: joinplan.Kind{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch}, Compressed: h.Attributes&codecBits != 0,
		}
		b.MaxBytes = w.maxJoined()
		if size := w.tooLarge[topicOf(part)]; size > 0 {
			b.MaxBytes = min(size/2, b.MaxBytes)
		}
		w.batches = append(w.batches, b)
		w.joining = append(w.joining, w.Pipe.JoiningOf(part))
	}
	w.requests = append(w.requests, m)
}

// chooseBatches marks the batches that may be joined, once all requests are there. gather explains full.
func (w *waiting) chooseBatches(full bool) {
	w.backlog = full || w.hasBacklog() || w.serial && w.Client.HadBacklog.Load()
	if w.backlog {
		w.Client.HadBacklog.Store(true)
	}
	for i, joining := range w.joining {
		b := &w.batches[i]
		switch {
		case joining == produce.ByIDs && (w.serial || w.backlog):
			b.MaxParts = maxRequests
		case joining == produce.ByStamp, joining == produce.Never:
			b.Independent = true
		}
		b.HasIDs = joining == produce.ByIDs
	}
}

// hasBacklog reports whether the requests would have to wait for each other. Retries do, since each costs round trips
// of its own. Other batches, and all of a user without READ, count only if more requests wait than a client with Kafka's
// usual limit has in flight. They wait for a slot in their partition, or for the lookup of their ids.
func (w *waiting) hasBacklog() bool {
	areMany := len(w.requests) > produce.MaxInFlight
	counts := make([]int, len(w.places))
	for i, joining := range w.joining {
		if joining != produce.ByIDs {
			continue
		}
		count := &counts[w.batches[i].Place]
		*count++
		m, at := w.of(i)
		part := &m.view.Partitions[at]
		if areMany {
			return true
		}
		if *count == 1 && w.Pipe.MayBeRetry(part) && !w.Pipe.LacksRead(part) {
			return true
		}
	}
	return false
}

// of returns the request of a batch, and the batch's index there.
func (w *waiting) of(batch int) (*member, int) {
	m := w.requests[w.batches[batch].Request]
	return m, batch - m.at
}

// routeAll routes all waiting requests in order: in groups where that helps, and alone otherwise.
func (w *waiting) routeAll() (err error) {
	tried := false
	for err == nil && w.done < len(w.requests) {
		w.noteDelay(w.requests[0].WantsResponse)
		at := w.requests[w.done].at
		g := joinplan.Next(w.batches[at:], w.limits())
		if g == nil || !w.serial && !w.isWorthWaitingFor(g, at) {
			if b := &w.batches[at]; w.backlog && b.Bytes > b.MaxBytes/produce.MaxInFlight {
				w.widen()
			}
			err = w.routeFirst()
			continue
		}
		for _, parts := range g {
			for n := range parts {
				parts[n] += at
			}
		}
		tried = true
		err = w.routeGroup(g)
	}
	if err == nil && tried && !slices.ContainsFunc(w.batches, func(b joinplan.Batch) bool { return b.Answered }) {
		w.paused = pauseRequests
	}
	return err
}

// isWorthWaitingFor reports whether a group gets more done in one round trip than its requests would if they were
// in flight together. The indexes in g are relative to at.
func (w *waiting) isWorthWaitingFor(g joinplan.Group, at int) bool {
	last := 0
	for _, parts := range g {
		b := &w.batches[at+parts[len(parts)-1]]
		if b.MaxParts < maxRequests { // it is a part of a refused batch, and must not be overtaken either
			return true
		}
		last = max(last, b.Request)
	}
	return last-w.done >= produce.MaxInFlight || last == len(w.requests)-1
}

// routeFirst routes the oldest unfinished request alone, with the responses that its batches got in groups.
func (w *waiting) routeFirst() error {
	if err := w.Client.Ctx.Err(); err != nil {
		return err
	}
	m := w.requests[w.done]
	w.done++
	r := m.Request
	m.Cost = 0
	if !r.WantsResponse && r.Responses != nil {
		if !slices.Contains(r.Responses, nil) {
			m.Cost = r.Cost
			return nil
		}
		r.Frame = m.view.AppendSplit(make([]byte, frame.LengthPrefix), r.Frame[frame.LengthPrefix:], func(i int) bool { return r.Responses[i] == nil })
		frame.SetLength(r.Frame)
		r.Chunk, r.Responses = nil, nil
	}
	if _, err := w.Pipe.Read(&r.Header, r.Frame); err != nil {
		m.Cost = r.Cost
		return err
	}
	return w.routeAlone(r)
}

// routeGroup routes one request for a group, and waits for its response.
func (w *waiting) routeGroup(g joinplan.Group) error {
	began := time.Now()
	request, chunk, sent := w.join(g)
	if request == nil {
		return nil // the next group is smaller
	}
	defer chunk.Release()
	defer w.Client.Conn.FlushRequests()
	r := Request{Header: w.requests[w.done].Header, Frame: request, Chunk: chunk, Cost: int64(len(request)), WantsResponse: w.requests[0].WantsResponse, Delivery: &w.delivery}
	r.Group = &step.Group{Backlog: w.backlog}
	hasMemory := w.Memory.TakeIfPlenty(r.Cost)
	if !hasMemory {
		return w.routeFirst()
	}
	for _, parts := range sent {
		j := &step.Joined{Counts: make([]int32, len(parts)), Requests: make([]int, len(parts))}
		for n, i := range parts {
			j.Counts[n], j.Requests[n] = w.batches[i].Records, w.batches[i].Request
		}
		r.Group.Joined = append(r.Group.Joined, j)
		r.Group.Last = max(r.Group.Last, j.Requests[len(parts)-1])
	}
	if _, err := w.Pipe.Read(&r.Header, request); err != nil {
		w.Memory.Release(r.Cost)
		return err
	}
	answered := make(chan struct{})
	r.Group.Split = func(p *step.Request, response []byte) ([]byte, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.ended {
			return nil, nil
		}
		responses, err := w.split(p, sent, response)
		if err == nil {
			close(answered)
		}
		return responses, err
	}
	if err := w.Route(r); err != nil {
		return err
	}
	if !r.WantsResponse {
		w.trip = time.Since(began)
		w.splitAcks0(r.Group, sent)
		return nil
	}
	decided := time.Now()
	w.decisionTime = decided.Sub(began)
	w.Client.Conn.Flush()
	select {
	case <-answered:
	case <-w.Client.Ctx.Done():
		return w.Client.Ctx.Err()
	}
	w.answered = time.Now()
	w.trip = w.answered.Sub(decided)
	w.tripLeft = w.trip
	return nil
}

// join returns a request for a group, the chunk in which it lies, and the parts of each of its batches. It
// returns nil if some batches can't be joined.
func (w *waiting) join(g joinplan.Group) (request []byte, chunk *frame.Chunk, sent joinplan.Group) {
	first := w.requests[w.done]
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = first.Header.Version, first.view.Acks, first.view.TimeoutMillis
	var byTopic []joinplan.Group
	size := first.Header.Len + 64
	for _, parts := range g {
		raw, bytes := make([][]byte, len(parts)), 0
		var part *wire.ProducePartition
		for n, batch := range parts {
			m, i := w.of(batch)
			raw[n], part = m.view.Records(m.Frame[frame.LengthPrefix:], i), &m.view.Partitions[i]
			bytes += len(raw[n])
		}
		joined := raw[0]
		if len(raw) > 1 {
			room := frame.NewChunk(bytes + bytes/8)
			defer room.Release()
			var err error
			joined, err = records.Join(room.Bytes(), raw)
			if err != nil {
				joinplan.Split.Apply(w.batches, parts)
				return nil, nil, nil
			}
		}
		t := slices.IndexFunc(req.Topics, func(t kmsg.ProduceRequestTopic) bool {
			return t.Topic == string(part.Topic) && t.TopicID == part.TopicID
		})
		if t < 0 {
			t = len(req.Topics)
			byTopic = append(byTopic, nil)
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: string(part.Topic), TopicID: part.TopicID})
		}
		req.Topics[t].Partitions = append(req.Topics[t].Partitions, kmsg.ProduceRequestTopicPartition{Partition: part.Index, Records: joined})
		byTopic[t] = append(byTopic[t], parts)
		size += len(joined) + len(part.Topic) + 32
	}
	chunk = frame.NewChunk(size)
	request = req.AppendTo(append(chunk.Bytes()[:0], first.Frame[:frame.LengthPrefix+first.Header.Len]...))
	frame.SetLength(request)
	return request, chunk, slices.Concat(byTopic...)
}

// release frees the memory of all requests.
func (w *waiting) release() {
	w.Client.Conn.FlushRequests() // the reader may have released the chunks
	w.mu.Lock()
	w.ended = true
	w.mu.Unlock()
	cost := w.reserved
	for _, m := range w.requests {
		cost += m.Cost
		if m.Chunk != nil {
			m.Chunk.Release()
		}
	}
	if cost > 0 {
		w.Memory.Release(cost)
	}
}
