package relay

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/conn/login"
)

// requestReader is the half of a session that reads the client's requests. Only its own goroutine, the
// request goroutine, uses its fields.
type requestReader struct {
	s     *Session
	in    *frame.Reader
	login login.Login
	stop  stopping

	registered  bool // Pipeline.Register was called for the client's current user and client id
	isQueueLong bool // see maxPendingWrites
	localReady  bool // a local response may be at the head of the queue
}

// read handles the client's requests until the client or Oncegate ends the connection.
func (r *requestReader) read() error {
	defer r.s.memory.Done()
	defer r.s.position.end()
	for {
		r.s.memory.Done()
		r.notePosition()
		if err := r.awaitQueueSpace(); err != nil {
			return err
		}
		size, err := r.in.Head()
		if err != nil {
			return err
		}
		token := r.login.IsToken(size)
		if err := r.checkSize(size, token); err != nil {
			return err
		}
		cost := int64(0)
		if size > frame.MinChunk && !r.in.Buffered(frame.LengthPrefix+size) {
			cost, err = r.takeMemory(size)
			if err != nil {
				return err
			}
		}
		if r.s.halfClosing.Load() {
			r.s.memory.Release(cost)
			return frame.ErrStopped
		}
		request, c, err := r.in.Whole(size)
		if err != nil {
			r.s.memory.Release(cost)
			return err
		}
		r.s.pace.Note(r.s.socket, size, r.s.cfg.Clock)
		if token {
			err = r.routeToken(request)
			r.flushAndRelease(cost)
		} else {
			err = r.route(request, c, cost)
		}
		if err != nil {
			return err
		}
	}
}

// takeMemory takes the memory for a large request that has not arrived completely.
func (r *requestReader) takeMemory(size int) (cost int64, err error) {
	r.noteServing()
	waited, err := r.s.pipe.Writers().AwaitStalled()
	if err != nil {
		return 0, err
	}
	r.in.Excuse(waited)
	return r.s.memory.TakeInSteps(int64(size))
}

// checkSize refuses frames that are too short or too long.
func (r *requestReader) checkSize(size int, token bool) error {
	if !token && size < wire.MinFrame {
		return &frame.Error{Reason: fmt.Sprintf("a frame of %d bytes is too short for a Kafka request", size)}
	}
	return r.login.CheckSize(size, token)
}

// noteServing records that the client is not idle, though the queue may be empty.
func (r *requestReader) noteServing() {
	r.s.mu.Lock()
	r.s.serving = true
	r.s.mu.Unlock()
}

// maxPending is how many requests of one connection may be unanswered. The bookkeeping for a
// small request takes many times its size. Without a limit, a client that keeps sending and
// reads no responses would use up the memory.
const maxPending = 1024

// While the writer is at work, the limit is maxPendingWrites, since some clients send a request for each message. The
// bookkeeping for the further requests takes pendingBytes of the memory budget.
const (
	maxPendingWrites = 8192
	pendingBytes     = 1024
)

// awaitQueueSpace waits while too many requests are unanswered. It runs before each request.
func (r *requestReader) awaitQueueSpace() error {
	for {
		r.s.mu.Lock()
		r.isQueueLong = r.s.pending.size >= maxPending
		full := r.s.pending.size >= maxPendingWrites || r.isQueueLong && r.s.pipe.Writers().IsIdle()
		r.s.reads++
		r.s.serving = false
		r.s.mu.Unlock()
		if !full {
			return nil
		}
		if err := r.awaitWakeUp(); err != nil {
			return err
		}
	}
}

var errGaveUp = errors.New("waited too long")

// awaitWakeUp waits until the session is woken, as after a response. It fails if the session ends.
func (r *requestReader) awaitWakeUp() error { return r.await(nil, nil) }

// await waits until the session is woken, changed is closed, or giveUp fires.
func (r *requestReader) await(changed <-chan struct{}, giveUp <-chan time.Time) error {
	r.flush()
	select {
	case <-r.s.wake:
		return nil
	case <-changed:
		return nil
	case <-giveUp:
		return errGaveUp
	case <-r.s.client.Ctx.Done():
		return r.s.client.Ctx.Err()
	}
}

// route decides by the api key what to do with a request. cost is the memory that the request holds of the
// budget. route releases it, now or after the response.
func (r *requestReader) route(request []byte, c *frame.Chunk, cost int64) error {
	h, err := wire.ParseRequestHeader(request[frame.LengthPrefix:])
	if err != nil {
		r.s.memory.Release(cost)
		return &frame.Error{Reason: fmt.Sprintf("a request's header can't be read: %v", err)}
	}
	if wire.AsksWhoWeAre(&h) {
		r.s.memory.Release(cost)
		r.respond(&h, wire.WeAreOncegate())
		return nil
	}
	if wire.IsUnknownApiVersions(&h) {
		r.s.memory.Release(cost)
		r.respond(&h, wire.UnsupportedApiVersions(r.s.client.Endpoint.Offered()))
		return nil
	}
	r.setName(h.ClientID)
	forward, response, err := r.login.Handle(&h, request)
	if !forward {
		r.s.memory.Release(cost)
		if response != nil {
			r.respond(&h, response)
		}
		return err
	}
	if h.Key == int16(kmsg.Produce) {
		return r.routeProduce(&h, request, c, cost)
	}
	if h.Len >= 0 {
		r.s.pipe.NoteRequest(h.Key, h.Version, request[frame.LengthPrefix+h.Len:])
	}
	if err := r.awaitEarlierWrites(h.Key); err != nil {
		r.s.memory.Release(cost)
		return err
	}
	p := r.s.newPending(&h)
	p.handling = handlingFor(h.Key, h.Version)
	if wire.IsRepeatable(h.Key) {
		if cost == 0 && len(request) > frame.MinChunk {
			cost = int64(len(request))
			if err := r.s.memory.Take(cost, false); err != nil {
				return err
			}
		}
		p.keep(request, c, cost)
		r.forward(p, request)
		if h.Key == int16(kmsg.ApiVersions) && r.in.Consumed() == int64(len(request)) {
			r.s.pipe.AskAhead()
		}
		return nil
	}
	r.forward(p, request)
	r.flushAndRelease(cost)
	return nil
}

// flushAndRelease writes the buffered requests and then releases cost. It does nothing if cost is 0.
func (r *requestReader) flushAndRelease(cost int64) {
	if cost > 0 {
		r.s.memory.Done() // the write takes as long as the broker hangs
		r.flush()
		r.s.memory.Release(cost)
	}
}

func (r *requestReader) isTokenDue() bool { return r.login.IsToken(-1) }

// routeToken handles a SASL token that has come without a Kafka header.
func (r *requestReader) routeToken(request []byte) error {
	way, response, err := r.login.Token(request[frame.LengthPrefix:])
	switch {
	case err != nil:
	case way == login.Unanswered:
		r.forward(nil, request)
	case way == login.Awaited:
		p := r.s.newPending(&wire.RequestHeader{})
		p.handling = handleToken
		r.forward(p, request)
	default:
		p := r.s.newPending(&wire.RequestHeader{})
		p.Response = append(append(p.Response[:0], 0, 0, 0, 0), response...)
		frame.SetLength(p.Response)
		r.enqueueAnswered(p)
	}
	return err
}

// setName remembers the client id of a request.
func (r *requestReader) setName(clientID []byte) {
	if name := login.Shorten(clientID); !r.registered || r.s.client.Name() != string(name) {
		r.s.pipe.Unregister()
		r.s.client.SetName(string(name))
		r.s.pipe.Register()
		r.registered = true
	}
}

// setUser records which user the client is.
func (r *requestReader) setUser(user string) {
	r.s.pipe.Unregister()
	r.s.client.User, r.registered = user, false
	r.s.client.SetName(r.s.client.Name())
}

// forward queues a request for the broker. p waits for the response, and is nil if there will be none.
// Nothing is written before flush.
func (r *requestReader) forward(p *pending, request []byte) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	u := &r.s.up
	if p == nil {
		u.lastIsAcks0, u.passesAcks0, u.renewal.usesAcks0 = true, true, true
		u.unsent = frame.Append(u.unsent, request)
		return
	}
	r.s.pending.push(p)
	if u.isDetached && wire.AnyBrokerAnswers(p.key) {
		u.askElsewhere(p)
	} else {
		u.queue(p, p.CorrelationID, request)
	}
}

// flush writes what was buffered, in both directions. It runs before the request goroutine
// blocks.
func (r *requestReader) flush() {
	r.s.pipe.Writers().Flush()
	r.s.up.flush()
	if r.localReady {
		r.localReady = false
		r.s.out.emitReady()
		r.s.out.flush()
	}
}

// respond queues a local response.
func (r *requestReader) respond(h *wire.RequestHeader, response kmsg.Response) {
	p := r.s.newPending(h)
	p.Response = wire.AppendResponse(append(p.Response[:0], 0, 0, 0, 0), h.CorrelationID, response)
	frame.SetLength(p.Response)
	r.enqueueAnswered(p)
}

// enqueueAnswered puts p in the queue together with its response.
func (r *requestReader) enqueueAnswered(p *pending) {
	p.IsAnswered = true
	r.localReady = true
	r.s.mu.Lock()
	missed := r.s.push(p)
	r.s.mu.Unlock()
	r.s.pipe.ReadMissed(missed)
}

// roundTrip sends a request of Oncegate's own over the session's connection. await waits for the
// response.
func (r *requestReader) roundTrip(req kmsg.Request) (await func() ([]byte, error)) {
	correlationID := wire.OwnCorrelationID()
	request := wire.AppendRequest(make([]byte, frame.LengthPrefix), correlationID, r.s.client.Name(), req)
	frame.SetLength(request)

	response := make(chan []byte, 1)
	p := r.s.newPending(&wire.RequestHeader{Key: req.Key(), Version: req.GetVersion(), CorrelationID: correlationID})
	p.handling, p.internal = handleInternal, response
	p.keep(request, nil, 0)
	r.forward(p, request)
	return func() ([]byte, error) {
		r.flush()
		select {
		case a := <-response:
			return a, nil
		case <-r.s.client.Ctx.Done():
			return nil, r.s.client.Ctx.Err()
		}
	}
}
