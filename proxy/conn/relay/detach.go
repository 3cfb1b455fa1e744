package relay

import (
	"bytes"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/upstream"
)

// The writer goes on at whichever broker leads. Its client must not notice, since a closed connection would make it retry.
// So a session that has used the writer stays open when its upstream connection ends, even if the broker is gone. It is
// then detached: any broker answers its Metadata requests. Other requests open a new connection. If that fails, the
// session ends after the responses that it owes.

// handOver is called when the upstream connection has ended. It gives the writer its requests back. It reports whether the
// session is detached now. Otherwise other requests are unanswered, and have to be sent again. mu is held.
func (u *uplink) handOver() (isDetached bool) {
	s := u.s
	writers := s.pipe.Writers()
	if !writers.IsUsed() || s.client.SASLPassthrough.Load() || s.cfg.Cluster.LacksLogin() || u.gaveUp.Load() {
		return false
	}
	defer writers.Settle()
	s.mu.Lock()
	defer s.mu.Unlock()
	// What was not written yet counts as lost, too, since the writer's requests can't be told from the others there.
	clear(u.unsent)
	u.held = release(u.held)
	u.unsent, u.renewal.unwritten = u.unsent[:0], 0
	for range u.requests.size {
		if f := u.requests.pop(); f.p != nil {
			u.requests.push(f)
		}
	}
	writers.HomeLost()
	if !u.anyBrokerAnswers() {
		return false
	}
	u.cancelRenewal()
	u.conn, u.isDetached = nil, true
	s.client.Endpoint.Disconnected()
	for u.requests.size > 0 {
		u.askElsewhere(u.requests.pop().p)
	}
	return true
}

// askElsewhere has any broker answer a request of a detached session; the session's mu is held.
func (u *uplink) askElsewhere(p *pending) {
	s, request := u.s, bytes.Clone(p.Sent[frame.LengthPrefix:])
	key, version, isInternal := p.key, p.Version, p.isInternal()
	u.atOtherBrokers++
	go func() {
		response, err := s.askAnyBroker(request)
		if err == nil && !isInternal {
			response, err = s.rewrite(key, version, response)
		}
		if err != nil {
			s.client.Log().Debug("no broker has answered a client's request", zap.Error(err))
			s.giveUp()
			return
		}
		s.mu.Lock()
		u.atOtherBrokers--
		if s.client.Ctx.Err() == nil { // otherwise p is gone
			p.Response, p.IsAnswered = response, true
			if isInternal {
				p.internal <- bytes.Clone(response[frame.LengthPrefix:])
			}
		}
		s.mu.Unlock()
		s.wakeUp()
		s.out.emitReady()
		s.out.flush()
		s.finishIfDone()
	}()
}

// askAnyBroker returns the response to a request, with its length prefix. It tries for as long as the writer does.
func (s *Session) askAnyBroker(request []byte) ([]byte, error) {
	h, req, err := wire.DecodeRequest(request)
	if err != nil {
		return nil, err
	}
	deadline := time.Now().Add(s.pipe.Writers().Patience())
	var pauses backoff.Pauses
	for {
		resp, err := s.cfg.Cluster.AskAs(string(h.ClientID), req, false)
		if err == nil && !s.client.SameCluster() {
			return nil, errOtherCluster
		}
		if err == nil {
			response := wire.AppendResponse(make([]byte, frame.LengthPrefix), h.CorrelationID, resp)
			frame.SetLength(response)
			return response, nil
		}
		if errors.Is(err, upstream.ErrOtherCluster) || !pauses.Wait(s.client.Ctx, deadline) {
			return nil, err
		}
	}
}

// awaitEarlierWrites delays a request other than Produce until the writer has answered the earlier requests, as a broker would.
// Responses keep the order of the requests, so an early response would have to wait in memory.
//
// One request at a time may go ahead, if any broker can answer it, as with Metadata. Its response can't be a stream of records.
func (r *requestReader) awaitEarlierWrites(key int16) error {
	s := r.s
	if !s.pipe.Writers().IsUsed() {
		return nil
	}
	s.mu.Lock()
	goesAhead := wire.AnyBrokerAnswers(key)
	for i := 0; i < s.pending.size && goesAhead; i++ {
		goesAhead = s.pending.at(i).key == int16(kmsg.Produce)
	}
	s.mu.Unlock()
	if goesAhead {
		return nil
	}
	if err := s.pipe.Writers().AwaitAll(); err != nil {
		return err
	}
	for { // a detached session may have passed earlier requests to other brokers
		s.mu.Lock()
		unanswered := s.up.atOtherBrokers
		s.mu.Unlock()
		if unanswered == 0 {
			return nil
		}
		if err := r.awaitWakeUp(); err != nil {
			return err
		}
	}
}

// connectWhileWriting tries to connect again for as long as the writer has unanswered requests. The session can't end
// before that anyway. err is the result of the last attempt; mu is held.
func (u *uplink) connectWhileWriting(err error) error {
	var pauses backoff.Pauses
	for isLast := u.s.isWriterIdle(); err != nil && !isLast; err = u.connect() {
		if !pauses.Wait(u.s.client.Ctx, time.Now().Add(u.s.cfg.GiveUp)) {
			break
		}
		isLast = u.s.isWriterIdle()
	}
	return err
}

func (s *Session) isWriterIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pipe.Writers().IsIdle()
}

// giveUp ends the session without further responses.
func (s *Session) giveUp() {
	switch {
	case s.halfClosing.Load():
	case s.client.Disconnected.Load():
		s.Kill()
	default:
		s.halfClose(nil)
	}
}
