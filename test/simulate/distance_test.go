package simulate

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// In a plan with streams, waiting times are compared. So delays are steady there, and don't have the
// outliers of world.latency.

const (
	nearby    = 100 * time.Microsecond // a round trip between a client and the proxy
	brokering = 500 * time.Microsecond // the most that a broker needs for a Produce request
	appending = 150 * time.Microsecond // and for each of its batches
)

// travel returns how long data take in one direction of a way with this round trip.
func (w *world) travel(roundTrip time.Duration, about ...any) time.Duration {
	if !w.hasStreams() {
		return w.latency(about...)
	}
	spread := min(roundTrip/20, time.Millisecond)
	return roundTrip/2 - time.Duration(w.hash(about...)%uint64(spread))
}

// roundTrip returns the round trip of a connection.
func (w *world) roundTrip(c *conn) time.Duration {
	if c.dialer {
		return w.plan.setting.kafka
	}
	return nearby
}

// halfOfWork returns how long a broker works before it appends the batches of a request, or after that.
func (w *world) halfOfWork(req *kmsg.ProduceRequest, about ...any) time.Duration {
	work := brokering
	for _, t := range req.Topics {
		work += time.Duration(len(t.Partitions)) * appending
	}
	return w.travel(work, about...)
}

// takesNoTime reports whether one of the proxy's own requests is answered at once (see answerNow). With
// streams, these are only the ones that open a connection. All others take a round trip, and the proxy
// must not hold a mutex meanwhile that another goroutine wants.
func (w *world) takesNoTime(req kmsg.Request) bool {
	if !w.hasStreams() {
		return true
	}
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		return true
	case *kmsg.MetadataRequest:
		return req.Topics != nil && len(req.Topics) == 0 && !w.plan.setting.logins
	}
	return false
}
