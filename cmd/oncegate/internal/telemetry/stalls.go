package telemetry

import (
	"time"

	"github.com/oncegate/oncegate/internal/report/notice"
)

// period is what became of the writes between two samples.
type period struct {
	isAnswered    bool          // some batch has got its result
	isWaiting     bool          // at its end, some write waits
	forStore      time.Duration // for how long any write has waited for the shared store
	hasLongWait   bool          // one wait for the store has lasted through all of it
	hasClientLeft bool          // a client has gone while its write waited for the store
}

const (
	// usualTimeout is how long most clients wait for an answer. Oncegate does not see a message expire inside its client.
	usualTimeout = 30 * time.Second
	// timeoutShownFor bridges the time in which a client's next attempt waits.
	timeoutShownFor = time.Minute
)

// stalls tells a backlog that moves from writes that fail. The zero value is ready for use.
type stalls struct {
	wasWaiting bool
	unanswered time.Duration // for how long writes have waited, and none was answered
	timedOut   time.Duration // for how much longer a client's timeout counts
}

// judge returns the notice that holds after a period, or nil. A store that is silent counts as down, which has its own notice.
func (s *stalls) judge(p period) *notice.Kind {
	isStalled := s.wasWaiting && p.isWaiting && !p.isAnswered
	s.wasWaiting = p.isWaiting
	s.unanswered += sampleEach
	if !isStalled {
		s.unanswered = 0
	}
	// Single messages pass a backlog, so their answers don't prove that the store is fast.
	isStoreSlow := p.hasLongWait || isStalled && p.forStore > sampleEach/4
	s.timedOut = max(0, s.timedOut-sampleEach)
	if isStoreSlow && p.hasClientLeft {
		s.timedOut = timeoutShownFor
	}
	switch {
	case isStoreSlow && (s.timedOut > 0 || s.unanswered >= usualTimeout):
		return notice.StoreIsTooSlow
	case isStoreSlow:
		return notice.StoreIsSlow
	case isStalled:
		return notice.WritesStalled
	}
	return nil
}
