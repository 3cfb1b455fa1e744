// Package coalesce joins the Produce requests with ids that have had to wait. The writer joins the other batches.
//
// Oncegate has only a few batches of a partition in flight, and a request may cost round trips of its own:
// to the store, for a producer id, or to look up a retry. Some clients send hundreds of requests without
// waiting for a response. If these were handled one after the other, the delay would keep growing. So the
// requests that have arrived meanwhile are joined into one request, with one batch for each partition. It goes
// through the pipeline like any other, and its response is split into theirs. internal/joinplan has the rules.
//
// A request that need not wait is forwarded as it is. Nothing is sent while a joined request is in flight:
// if the broker refuses it, its parts are written again, and no later batch may overtake them.
//
// The times in this package only control how many requests are joined. No response depends on them.
package coalesce

import (
	"encoding/binary"
	"time"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/intake"
	"github.com/oncegate/oncegate/proxy/internal/produce"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// Request is a Produce request that has not been decided yet.
type Request struct {
	Header        wire.RequestHeader
	Frame         []byte
	Chunk         *frame.Chunk // holds Frame, unless it is nil
	Cost          int64        // bytes that it holds of the memory budget
	WantsResponse bool

	Group     *step.Group // see step.Request
	Responses []*wire.PartitionResponse
	Delivery  *step.Delivery
}

const (
	maxRequests = 8192
	maxRecords  = 8192      // records with ids; a store has two seconds to answer for them
	maxBytes    = 256 << 10 // of a joined batch
	maxBytesFar = 960 << 10 // the same if round trips are slow; Kafka's default limit is 1 MiB
	// Requests above maxSmall bytes are quicker in flight one by one than joined in small groups.
	maxSmall    = maxBytes / produce.MaxInFlight
	maxGathered = 4 << 20 // bytes of all requests
	// A client with a backlog fills its batches, by default to 16 KiB or more. One whose batches have at most maxTiny
	// bytes has none, and can make up for a wait with larger ones.
	maxTiny = 4 << 10

	// Compressing again must take less time than it saves. So a joined batch may have minCompressed bytes,
	// or as many as the slowest codec makes within a round trip.
	minCompressed  = 4 << 10
	bytesPerSecond = 4 << 20
	// If a round trip takes at least minSlowTrip, more batches in flight are worth the extra producer ids.
	minSlowTrip = 10 * time.Millisecond
	// maxHintPause is how long Oncegate waits at most for a client's last requests to a former leader.
	maxHintPause = 10 * time.Millisecond
	// pauseRequests is how many requests are not joined after an attempt in which no group has answered anything.
	pauseRequests = 32
	maxTopics     = 100 // topics whose size limit a connection remembers
)

// Writer routes the Produce requests of one connection, and joins them where that helps.
type Writer struct {
	// Route sends a request that the pipeline has read. It releases the request's Cost, now or later.
	Route func(Request) error
	// EndPacing reports that the requests are routed which the client had sent before it got so many leader hints.
	EndPacing func(hints uint64)
	Memory    *intake.Reader
	In        *frame.Reader
	Pipe      *produce.Pipeline
	Client    *step.Client

	tooLarge     map[topic]int // bytes of the last joined batch that was too large
	decisionTime time.Duration // how long the last request with ids took until it went upstream
	trip         time.Duration // how long the broker took for the last request that was waited for
	// tripLeft is the round trip of the last group, minus the time of all decisions since then. It shrinks, so
	// that one slow response does not count for ever.
	tripLeft time.Duration
	answered time.Time // when the client last got responses for which it has had to wait
	hints    uint64    // Client.LeaderHints at the last call of EndPacing
	paused   int       // how many more requests are routed without joining; see pauseRequests
	lag      lag
}

// Write routes the request that the pipeline has read, and perhaps those that wait after it.
func (c *Writer) Write(first Request) error {
	blocked := c.Client.Blocked
	c.Client.Blocked = false
	c.Client.Round.Add(1)
	view, joining := c.Pipe.Joining()
	if joining == produce.Never {
		c.lag = lag{}
		return c.Route(first)
	}
	if joining == produce.ByStamp {
		c.watchLag(blocked, first.WantsResponse)
		return c.Route(first)
	}
	if blocked { // a pause saves only processor time, and must not cost round trips
		c.paused = 0
	}
	if c.paused > 0 {
		c.paused--
		return c.routeAlone(first)
	}
	// After a fault, each slot with ids that was in flight takes round trips of its own. So if joining can keep
	// up with the client, a partition has only one.
	oneSlot := c.suitsOneSlot(view)
	waited, err := c.Pipe.AwaitEarlierResponses(oneSlot)
	if err != nil {
		c.Memory.Release(first.Cost)
		return err
	}
	if waited.Trip > 0 {
		c.trip, c.answered = waited.Trip, time.Now()
	}
	if waited.Full && len(first.Frame) > maxSmall {
		c.widen()
	}
	if hints := c.Client.LeaderHints.Load(); hints != c.hints {
		c.hints = hints
		defer c.EndPacing(hints)
		time.Sleep(min(c.trip/16, maxHintPause)) // the client goes on sending until it has read the hint
	}
	hasWaited := blocked || waited.Trip > 0
	c.watchLag(hasWaited, first.WantsResponse)
	// If each request would have to wait for the one before it, joining is always quicker. Otherwise it is
	// quicker to have several requests in flight.
	idempotent := view.Partitions[0].Batch.ProducerID >= 0
	serial := oneSlot || idempotent || !first.WantsResponse || waited.ForIDs || c.decisionTime >= c.tripLeft/8
	if serial || hasWaited && len(first.Frame) <= maxSmall {
		return c.gather(first, idempotent || oneSlot && first.WantsResponse, serial, waited.Full)
	}
	return c.routeAlone(first)
}

// suitsOneSlot reports whether batches like those of a request can always be joined, without making their client fall
// behind.
func (c *Writer) suitsOneSlot(view *wire.Produce) bool {
	size := 0
	for i := range view.Partitions {
		part := &view.Partitions[i]
		bytes := part.End - part.Start
		size += bytes
		isSlowToJoin := part.Batch.Attributes&codecBits != 0 && bytes*produce.MaxInFlight > c.limits().Compressed
		if bytes > maxTiny || isSlowToJoin || c.Pipe.LacksRead(part) {
			return false
		}
	}
	return size <= maxSmall && len(c.tooLarge) == 0
}

// nextExpectedBy returns until when to wait for a further request, for a client that has one group in flight at a time.
// last is the newest of the count requests that have arrived.
//
// Such a client may be at its limit of requests in flight, and send the next as soon as it has a response. If these
// miss the group, two groups take turns, and each has only half of the requests.
func (c *Writer) nextExpectedBy(last *Request, count int) time.Time {
	round := c.trip + c.decisionTime // a distant store makes the next group wait, too
	switch {
	case round <= 4*time.Millisecond, count >= produce.MaxInFlight:
		return time.Time{}
	case len(last.Frame) > 3*maxTiny: // the client probably has a backlog
		return c.answered.Add(min(c.trip/4, 50*time.Millisecond))
	}
	return c.answered.Add(min(round/16, 2*time.Millisecond))
}

// widen allows more batches in flight, for a client whose large batches wait for round trips.
func (c *Writer) widen() {
	if c.trip >= minSlowTrip {
		c.Pipe.ProducerIDs().Widen()
	}
}

// gather routes a request and those that have arrived after it. full says that the first has waited since too
// many batches of its partition were in flight. For expectsMore, see nextExpectedBy.
func (c *Writer) gather(first Request, expectsMore, serial, full bool) error {
	var until time.Time
	if expectsMore {
		until = c.nextExpectedBy(&first, 1)
	}
	if first.Chunk != nil {
		first.Chunk.Retain()
		defer first.Chunk.Release()
	}
	if c.In.Ahead(frame.LengthPrefix, until) == nil {
		c.lag = lag{}
		defer c.Client.Conn.FlushRequests() // the reader may have released the chunk
		return c.routeAlone(first)
	}
	w := &waiting{Writer: c, serial: serial}
	defer w.release()
	w.add(first)
	size := len(first.Frame)
	for len(w.requests) < maxRequests && size < maxGathered {
		next, ok := w.take(until)
		if !ok {
			break
		}
		size += len(next.Frame)
		w.add(next)
		if expectsMore {
			until = c.nextExpectedBy(&next, len(w.requests))
		}
	}
	if size <= c.maxJoined() && !c.In.HasMore() { // one round trip catches up
		c.lag = lag{since: c.Client.Common.Clock.Now()}
	}
	w.chooseBatches(full)
	return w.routeAll()
}

// routeAlone routes a request that the pipeline has read, and measures how long that takes.
func (c *Writer) routeAlone(r Request) error {
	began := time.Now()
	err := c.Route(r)
	c.decisionTime = time.Since(began)
	c.tripLeft -= c.decisionTime
	return err
}

// take returns the next request if it has arrived and may be joined.
func (w *waiting) take(until time.Time) (next Request, ok bool) {
	head := w.In.Ahead(frame.LengthPrefix+4, until)
	first := w.requests[0]
	if head == nil || [4]byte(head[frame.LengthPrefix:]) != [4]byte(first.Frame[frame.LengthPrefix:]) { // api key and version
		return next, false
	}
	size := int(binary.BigEndian.Uint32(head))
	if size < wire.MinFrame || size > min(maxBytes, w.In.Most()) {
		return next, false
	}
	hasMemory := w.Memory.TakeIfPlenty(int64(size))
	if !hasMemory {
		return next, false
	}
	w.reserved = int64(size) // the reader keeps a partly read frame in memory
	request := w.In.Ahead(frame.LengthPrefix+size, until)
	if request == nil {
		return next, false
	}
	view, more, ok := w.Pipe.ReadWaiting(request)
	if !ok || !isAlike(view, &first.view) {
		return next, false
	}
	hasMemory = w.Memory.TakeIfPlenty(more)
	if !hasMemory {
		return next, false
	}
	next = Request{Header: view.Header, Cost: w.reserved + more, WantsResponse: first.WantsResponse}
	w.reserved = 0
	next.Frame, next.Chunk, _ = w.In.Whole(size)
	return next, true
}

// isAlike reports whether two requests differ only in their batches.
func isAlike(a, b *wire.Produce) bool {
	return a.Acks == b.Acks && a.TimeoutMillis == b.TimeoutMillis && string(a.Header.ClientID) == string(b.Header.ClientID)
}

// maxJoined returns the size limit of a joined batch. A partition takes one in each round trip.
func (c *Writer) maxJoined() int {
	if c.trip >= minSlowTrip {
		return maxBytesFar
	}
	return maxBytes
}

func (c *Writer) limits() joinplan.Limits {
	return joinplan.Limits{Records: maxRecords, Compressed: max(minCompressed, int(max(c.trip, c.decisionTime).Seconds()*bytesPerSecond))}
}
