package writer

import (
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// failure is a retriable error that all parts of a writer have got. The client's further batches get it too, as long as they
// were sent before the client knew. Otherwise they would overtake those that it will send again.
type failure struct {
	response wire.PartitionResponse
	request  int         // the number of the oldest request that has failed, or 0; its response may wait for earlier ones
	arrived  step.Cutoff // the requests that have come while that response was not written
	// until is set if the error names another leader. What comes within a round trip would only get the same error, but
	// later than the client's retries.
	until int64
	isOwn bool // see Result.IsOwnError
}

// Seal makes the error with which the job is about to fail last: each further batch of the connection for its partition gets it,
// too. The caller must then end the connection. If no request has followed the oldest, Seal does nothing, and returns false.
func (j *Job) Seal() (isSealed bool) {
	c := j.set.conn
	c.Lock()
	defer c.Unlock()
	if c.Queued(1) != nil || !c.HasPassed(c.Cutoff()) {
		j.writer.isSealed = true
	}
	return j.writer.isSealed
}

// failAs is fail for an error that may be the filter's. Then no broker has refused the parts behind the filter's, either.
func (s *Set) failAs(w *Writer, a wire.PartitionResponse, isOwn bool) {
	if isOwn {
		for _, p := range w.core.Parts() {
			p.Part.IsOwnError = true
		}
	}
	s.fail(w, a)
	if w.failure != nil {
		w.failure.isOwn = isOwn
	}
}

// noteFailure records that all parts of a writer have failed.
func (s *Set) noteFailure(w *Writer, a wire.PartitionResponse, request int) {
	if w.failure == nil {
		w.failure = &failure{response: a, request: request, arrived: s.conn.Cutoff()}
		if a.NamesLeader() {
			w.failure.until = s.cfg.Clock.Now() + w.core.RoundTrip()
		}
	}
	w.link, w.sentOn = nil, nil // the client decides where its next batch goes
	w.leader = -1
}

// failureOf returns the error for the current request's batch, or nil.
func (s *Set) failureOf(w *Writer) *wire.PartitionResponse {
	f := w.failure
	switch {
	case s.closed:
		return &lost
	case f == nil:
		return nil
	case s.gone, w.isSealed:
	case s.isUnanswered(f.request):
		f.arrived = s.conn.Cutoff()
	case s.conn.HasPassed(f.arrived) && s.cfg.Clock.Now() >= f.until:
		w.failure = nil
		return nil
	}
	return &f.response
}

// isUnanswered reports whether the response to a Produce request is not written yet.
func (s *Set) isUnanswered(request int) bool {
	oldest := s.conn.Queued(0)
	return oldest != nil && oldest.Number != 0 && oldest.Number <= request
}

// Failure returns the error that Add would give to a part at once, or nil.
func (s *Set) Failure(w *Writer) *wire.PartitionResponse {
	s.conn.Lock()
	defer s.conn.Unlock()
	return s.failureOf(w)
}
