package idfilter

import (
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// librdkafka counts a message's retries, and its backoff overflows after 25 of them. Once messages expire, it puts the oldest
// into one batch with newer ones. An idempotent producer then ends for good, with "Unable to reconstruct MessageSet". A long
// outage of the store would do that to all of them. But librdkafka does not count an error about the leader, and every library
// retries after one.

// maxCountedFor is how long a connection gets the errors that librdkafka counts. It retries about once a second.
const maxCountedFor = 10 * time.Second

// refusing says since when Oncegate has been refusing a connection's batches. Step.mu guards it.
type refusing struct{ since, last time.Time }

// refusalCode returns the code for one of Oncegate's own refusals.
func (s *Step) refusalCode(code int16, isIdempotent bool) int16 {
	if !isIdempotent || code != wire.RequestTimedOut && code != wire.NotEnoughReplicas {
		return code
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r, now := &s.refusing, time.Now()
	if now.Sub(r.last) > maxCountedFor {
		r.since = now
	}
	r.last = now
	if now.Sub(r.since) < maxCountedFor {
		return code
	}
	return wire.LeaderNotAvailable
}
