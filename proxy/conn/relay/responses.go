package relay

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// responseReader is the half of a session that reads the broker's responses. Only its own goroutine, the
// response goroutine, uses its fields.
type responseReader struct {
	s              *Session
	done           chan struct{} // closed at its end
	repairAttempts int           // attempts to repair the upstream connection since its last response
	held           int64         // memory that buffered responses hold; see waitForRoom
}

// errPartialResponse ends a session whose client got only a part of a response.
var errPartialResponse = errors.New("the client got only a part of an answer")

// read handles the broker's responses until both sides are done. It may use several upstream
// connections, one after the other.
func (r *responseReader) read() {
	defer close(r.done)
	var goesOn bool
	for up := r.s.up.current(); ; {
		f := frame.New(up, math.MaxInt32, 0, r.flushHeld)
		f.Short = r.tokenAwaited
		err := r.readFrom(f)
		r.flushHeld()
		f.Drop()
		if err == errPartialResponse || err == step.ErrClientMustResend {
			r.s.halfClose(err)
			return
		}
		up, goesOn = r.repair(up, err)
		if !goesOn {
			r.s.halfClose(err)
		}
		if up == nil {
			return
		}
	}
}

// maxBufferedResponse is the size of the largest response that is read into memory as a whole, in bytes.
// Metadata of a million partitions takes some 60 MB.
const maxBufferedResponse = 256 << 20

// readFrom handles the responses of one upstream connection.
func (r *responseReader) readFrom(f *frame.Reader) error {
	for {
		size, err := f.Head()
		if err != nil {
			return err
		}
		p, isAwaited, err := r.matchRequest(f.Word(size))
		if err != nil {
			return err
		}
		switch {
		case !isAwaited:
			if err := f.Stream(io.Discard, size); err != nil {
				return err
			}
			continue
		case p == nil:
			err = r.writersResponse(f, size)
		case p.handling == handlePass && size > frame.ReadChunk && r.isNext(p):
			err = r.streamResponse(f, p, size)
		case size > maxBufferedResponse:
			err = &step.ProtocolError{Fault: fmt.Sprintf("the broker announces an answer of %d bytes to %s, but Oncegate has to hold it in memory and accepts at most %d", size, kmsg.NameForKey(p.key), maxBufferedResponse)}
		default:
			err = r.bufferedResponse(f, p, size)
		}
		if err != nil {
			return err
		}
		r.repairAttempts = 0
		isFinished := r.afterResponse()
		if isFinished {
			r.s.finish()
		}
	}
}

// tokenAwaited reports whether the next response from the broker is a SASL token without a Kafka header.
func (r *responseReader) tokenAwaited() bool {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	requests := &r.s.up.requests
	return requests.size > 0 && requests.at(0).p != nil && requests.at(0).p.handling == handleToken
}

// matchRequest returns the request that the next response belongs to, or nil if it is the writer's. Responses come in the
// order of the requests, and the correlation id confirms it. isAwaited is false for a response to a request with
// acks=0. Kafka sends no such response, but some other services do.
func (r *responseReader) matchRequest(correlationID int32) (p *pending, isAwaited bool, err error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	r.s.responseCount++
	if r.s.up.requests.size == 0 {
		if r.s.up.lastIsAcks0 {
			return nil, false, nil
		}
		return nil, false, &step.ProtocolError{Fault: fmt.Sprintf("the broker answered correlation id %d, but no request is open", correlationID)}
	}
	switch next := r.s.up.requests.at(0); {
	case next.correlationID == correlationID, next.p != nil && next.p.handling == handleToken:
		return next.p, true, nil
	case next.afterAcks0:
		return nil, false, nil
	default:
		return nil, false, &step.ProtocolError{Fault: fmt.Sprintf("the broker answered correlation id %d, but the next answer must be to %d", correlationID, next.correlationID)}
	}
}

// isNext reports whether the client's next response is that to p.
func (r *responseReader) isNext(p *pending) bool {
	r.s.out.emitReady()
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	return r.s.pending.at(0) == p
}

// writersResponse passes a response to the writer.
func (r *responseReader) writersResponse(f *frame.Reader, size int) error {
	if size > maxBufferedResponse {
		return &step.ProtocolError{Fault: fmt.Sprintf("the broker announces an answer of %d bytes, but Oncegate has to hold it in memory and accepts at most %d", size, maxBufferedResponse)}
	}
	response, _, err := f.Whole(size)
	if err != nil {
		return err
	}
	return r.s.pipe.Writers().HomeAnswered(response[frame.LengthPrefix:])
}

// afterResponse removes the request, and wakes a renewal that waits for the last response. It reports whether the session is finished.
func (r *responseReader) afterResponse() bool {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	r.s.up.requests.pop()
	r.s.up.noteQuiet()
	return r.s.isFinished()
}

// bufferedResponse reads the whole response to p into memory, handles it, and queues it for the client.
func (r *responseReader) bufferedResponse(f *frame.Reader, p *pending, size int) error {
	room := int64(0)
	if p.handling == handleRewrite {
		var err error
		room, err = r.waitForRoom(size)
		if err != nil {
			return err
		}
	}
	response, _, err := f.Whole(size)
	r.noteRoom(room)
	if err != nil {
		return err
	}
	r.s.watch.Answer(r.s.cfg.Clock, &p.Request)
	switch p.handling {
	case handleProduce:
		hasStamped := p.HasStamped()
		response, err = r.s.pipe.Settle(&p.Request, response)
		if hasStamped { // the pipeline responds, and p may be gone
			return err
		}
	case handleRewrite:
		response, err = r.s.rewrite(p.key, p.Version, response)
	case handleInternal:
		if p.key == int16(kmsg.Produce) && wire.CarriesAddresses(p.key, p.Version) { // the client may get a part of it
			response, err = r.s.rewriteProduced(p.Version, response)
		}
		if err == nil {
			p.internal <- bytes.Clone(response[frame.LengthPrefix:])
		}
	}
	if err != nil {
		return err
	}
	r.s.out.emit(p, response)
	return nil
}

// streamResponse forwards a large response without holding it in memory.
func (r *responseReader) streamResponse(f *frame.Reader, p *pending, size int) error {
	r.s.out.flush()
	// While this waits for a slow client, nobody notices if the broker closes the connection.
	r.s.client.Endpoint.Disconnected()
	defer r.s.client.Endpoint.Connected()
	r.s.out.mu.Lock()
	var to io.Writer = r.s.socket
	if r.s.client.Disconnected.Load() {
		to = io.Discard
	}
	r.s.out.offered.Add(int64(frame.LengthPrefix + size))
	r.s.out.streaming.Store(true)
	err := f.Stream(to, size)
	r.s.out.streaming.Store(false)
	r.s.out.accepted.Store(r.s.out.offered.Load())
	r.s.out.mu.Unlock()
	if err != nil {
		// The client has a part of a response, and nothing can complete it. Usually the client
		// itself has closed the connection.
		r.s.client.Log().Debug("the client got only a part of a large answer", zap.Error(err))
		return errPartialResponse
	}
	r.s.out.emit(p, nil)
	return nil
}
