package tracking

import (
	"errors"
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/upstream"
)

const (
	// maxUndecided is for how long the searches for a batch may run out of time, or break off. Some clients retry for ever,
	// and a log that is too long for UPSTREAM_GIVE_UP stays so. Java and librdkafka have given up by then.
	maxUndecided = 5 * time.Minute
	// minUndecided is how many such batches are remembered.
	minUndecided = 1000
)

// searched names a batch that was searched for.
type searched struct {
	topic      string
	index      int32
	producerID int64
	epoch      int16
	first      int32
}

// undecided knows since when the searches for batches have had no result.
type undecided struct {
	mu    sync.Mutex
	since recent.Map[searched, time.Time]
}

// noteFailure records a failed search, and reports whether it may have a result at the client's next retry. Only a refusal
// shows that it won't: a broker that has just restarted is slow, and ends connections.
func (u *undecided) noteFailure(batch searched, err error) (isWorthRetry bool) {
	switch {
	case upstream.IsTemporary(err):
		return true
	case kafkalog.IsFinal(err), errors.Is(err, kafkalog.ErrTooMuch):
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	since, isKnown := u.since.Get(batch)
	if !isKnown {
		since = time.Now()
	}
	u.since.Min = minUndecided
	u.since.Put(batch, since)
	return time.Since(since) < maxUndecided
}
