// Package together decides a connection's waiting Produce requests together, if they have keys.
//
// A request with keys may cost round trips: to the store, for a question about its topic, and for the
// batch before it. One after the other, a busy client's requests would fall behind. So those that have
// arrived meanwhile become one request, with one batch for each partition, and that takes the usual way.
// Its answer is split into theirs. internal/grouping has the rules.
//
// The times in this package only say how many requests are taken. No answer depends on them.
package together

import (
	"encoding/binary"
	"time"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/grouping"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/intake"
	"github.com/oncegate/oncegate/proxy/internal/produce"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// Request is a Produce request that has not been decided yet.
type Request struct {
	Header      wire.RequestHeader
	Frame       []byte
	Chunk       *frame.Chunk // holds Frame, unless it is nil
	Cost        int64        // what it has of the memory budget
	WantsAnswer bool

	Group   *step.Group // see step.Request
	Answers []*wire.PartitionAnswer
}

const (
	mostRequests = 512
	mostRecords  = 8192      // a store has two seconds to answer for them
	mostBytes    = 256 << 10 // of a joined batch; Kafka's default limit is four times as much
	mostGathered = 1 << 20   // bytes of all requests
	// Compressing again must take less time than it saves. So a joined batch may have leastCompressed bytes,
	// or as many as the slowest codec makes within a round trip.
	leastCompressed = 4 << 10
	bytesPerSecond  = 4 << 20
	// restFor is how many requests go alone after a gathering in which no group has answered anything.
	restFor    = 32
	mostTopics = 100 // whose limits of size a connection remembers
)

// Gatherer belongs to one connection.
type Gatherer struct {
	// Route sends a request on its way that the pipeline has read, and gives its Cost back in the end.
	Route  func(Request) error
	Memory *intake.Reader
	In     *frame.Reader
	Pipe   *produce.Pipeline
	Client *step.Client

	tooLarge map[topic]int // bytes of the last joined batch that was too large
	decision time.Duration // how long the last request took until it went upstream
	trip     time.Duration // how long the broker took for the last group
	spare    time.Duration // what is left of trip, less the decisions since; so one slow answer doesn't count for ever
	answered time.Time     // when the client last got answers for which it has had to wait
	rests    int
}

// Gather routes the request that the pipeline has read, and those that wait behind it. It is for requests of
// which Pipeline.MayJoin is true.
func (g *Gatherer) Gather(first Request, view *wire.Produce) error {
	idempotent := view.Partitions[0].Batch.ProducerID >= 0
	switch {
	case g.rests > 0:
		g.rests--
		return g.alone(first)
	case !idempotent && first.WantsAnswer && g.decision < g.spare/8:
		return g.alone(first) // it is quicker to have several in flight
	}
	waited, err := g.Pipe.AwaitTurn()
	if err != nil {
		g.Memory.Release(first.Cost)
		return err
	}
	if waited {
		g.answered = time.Now()
	}
	var until time.Time
	if patience := min(g.trip/16, 2*time.Millisecond); idempotent && patience > 250*time.Microsecond {
		// Such a client has few requests in flight. It sends the next as soon as it has an answer.
		until = g.answered.Add(patience)
	}
	if first.Chunk != nil {
		first.Chunk.Retain()
	}
	w := &waiting{Gatherer: g}
	defer w.letGo()
	if g.In.Ahead(frame.LengthPrefix, until) == nil {
		w.requests = append(w.requests, &member{Request: first})
		return w.routeFirst()
	}
	w.add(first)
	for size := len(first.Frame); len(w.requests) < mostRequests && size < mostGathered; {
		reads := g.In.Reads()
		next, ok := w.take(until)
		if !ok {
			break
		}
		if size += len(next.Frame); g.In.Reads() != reads && len(w.requests) > 2 {
			until = time.Time{}
		}
		w.add(next)
	}
	return w.routeAll()
}

// alone routes a request that the pipeline has read.
func (g *Gatherer) alone(r Request) error {
	began := time.Now()
	err := g.Route(r)
	g.decision = time.Since(began)
	g.spare -= g.decision
	return err
}

// take returns the next request if it has arrived, and may join. Its chunk is retained.
func (w *waiting) take(until time.Time) (next Request, ok bool) {
	head := w.In.Ahead(frame.LengthPrefix+4, until)
	first := w.requests[0]
	if head == nil || [4]byte(head[frame.LengthPrefix:]) != [4]byte(first.Frame[frame.LengthPrefix:]) { // api key and version
		return next, false
	}
	size := int(binary.BigEndian.Uint32(head))
	if size < wire.MinFrame || size > min(mostBytes, w.In.Most()) || !w.Memory.TakeIfPlenty(int64(size)) {
		return next, false
	}
	w.lent = int64(size) // the reader keeps what it has of the frame
	request := w.In.Ahead(frame.LengthPrefix+size, time.Time{})
	if request == nil {
		return next, false
	}
	view, more, ok := w.Pipe.ReadWaiting(request)
	if !ok || view.Acks != first.view.Acks || view.TimeoutMillis != first.view.TimeoutMillis || string(view.Header.ClientID) != string(first.view.Header.ClientID) || !w.Memory.TakeIfPlenty(more) {
		return next, false
	}
	next = Request{Header: view.Header, Cost: w.lent + more, WantsAnswer: first.WantsAnswer}
	w.lent = 0
	next.Frame, next.Chunk, _ = w.In.Whole(size)
	next.Chunk.Retain()
	return next, true
}

func (g *Gatherer) limits() grouping.Limits {
	return grouping.Limits{Records: mostRecords, Compressed: max(leastCompressed, int(g.trip.Seconds()*bytesPerSecond))}
}
