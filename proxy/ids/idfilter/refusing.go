package idfilter

import (
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// This file keeps librdkafka's idempotent producers alive during a long run of refusals, as in an outage of the store.
//
// librdkafka counts a message's retries, and its backoff overflows after 25 of them. Once messages expire, it puts the oldest
// into one batch with newer ones. An idempotent producer then ends for good, with "Unable to reconstruct MessageSet". But
// librdkafka does not count an error about the leader, and every library retries after one.

// maxCountedFor is how long a connection gets the errors that librdkafka counts. It retries about once a second.
const maxCountedFor = 10 * time.Second

// refusing says since when Oncegate has been refusing a connection's batches. Step.mu guards it.
type refusing struct{ since, last time.Time }

// refusalCode notes that Oncegate itself refuses a batch, and returns the error code to send. That is usually code. But once an
// idempotent client has got retriable refusals for maxCountedFor, it is LEADER_NOT_AVAILABLE, which librdkafka does not count.
func (s *Step) refusalCode(code int16, isIdempotent bool) int16 {
	isCountedAsRetry := code == wire.RequestTimedOut || code == wire.NotEnoughReplicas
	if !isIdempotent || !isCountedAsRetry {
		return code
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r, now := &s.refusing, time.Now()
	if now.Sub(r.last) > maxCountedFor { // after such a pause, a new run of refusals begins
		r.since = now
	}
	r.last = now
	if now.Sub(r.since) < maxCountedFor {
		return code
	}
	return wire.LeaderNotAvailable
}
