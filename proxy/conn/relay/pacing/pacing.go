// Package pacing decides when a client gets its errors after a partition's leader has moved. It is a pure core.
//
// If an error names the next leader (KIP-951), librdkafka does not wait for its other requests to the former one. It
// only holds back the partition's newer messages during the backoff after each error, for about 100 ms. With Kafka
// alone that keeps the order, since the errors come as steadily as the requests were sent. But under a rule, a
// partition has one batch in flight, so the responses come in bursts, a round trip apart. Between two bursts, newer messages would overtake older ones.
//
// So the errors of a burst are written one by one. That changes no response, only the time at which it is written. Other
// responses wait behind them. Without this, TestStreamOrderAfterALeaderHint finds a worse order than with Kafka alone.
package pacing

import (
	"math"
	"time"
)

const (
	// Gap is the time between two errors for a partition. librdkafka's backoff is at least 80 ms by default.
	Gap = 60 * time.Millisecond
	// MaxHold is how long a response is held back at most.
	MaxHold = time.Second
	// NoLimit means that all responses may be written.
	NoLimit = math.MaxInt64
)

// Queue holds back the errors of one connection. P identifies a partition. The zero value is empty.
type Queue[P comparable] struct {
	held    []heldError[P]
	written map[P]time.Duration // when the client got each partition's last error
}

type heldError[P comparable] struct {
	partition P
	position  int64
	since     time.Duration
}

// Add records an error. position is where its response begins in the client's byte stream. Positions must not fall.
func (q *Queue[P]) Add(partition P, position int64, now time.Duration) {
	q.held = append(q.held, heldError[P]{partition, position, now})
}

// Release returns the position up to which the caller must write now. Unless that is NoLimit, the caller has to
// call Release again at the time next.
func (q *Queue[P]) Release(now time.Duration) (limit int64, next time.Duration) {
	lastDue := int64(-1)
	seen := make(map[P]bool)
	for _, e := range q.held {
		if !seen[e.partition] && q.dueAt(e) <= now || e.since+MaxHold <= now {
			lastDue = e.position
		}
		seen[e.partition] = true
	}

	// Responses keep their order, so all before the last one that is due go with it.
	if q.written == nil {
		q.written = make(map[P]time.Duration)
	}
	for len(q.held) > 0 && q.held[0].position <= lastDue {
		q.written[q.held[0].partition] = now
		q.held = q.held[1:]
	}
	if len(q.held) == 0 {
		return NoLimit, 0
	}

	next = q.held[0].since + MaxHold
	for _, e := range q.held {
		next = min(next, q.dueAt(e))
	}
	return q.held[0].position, next
}

// dueAt returns when the next error for e's partition has to be written. The first is due at once, since it tells
// the client to send nothing more to this broker.
func (q *Queue[P]) dueAt(e heldError[P]) time.Duration {
	last, hasLast := q.written[e.partition]
	if !hasLast {
		return e.since
	}
	return last + Gap
}
