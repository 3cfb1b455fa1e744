package upstream

import (
	"errors"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/upstream/dial"
)

// ErrNotCommitted means that a batch can't be read yet.
var ErrNotCommitted = kafkalog.ErrNotCommitted

// IsTemporary reports whether a search has failed for a temporary reason, such as a broker's restart.
// Such a search proves nothing, however often it fails.
func IsTemporary(err error) bool {
	var failed *dial.Error
	if errors.As(err, &failed) && (failed.Step == dial.StepResolve || failed.Step == dial.StepConnect) {
		return true
	}
	return kafkalog.IsTemporary(err)
}

// IsFinal reports whether a broker has refused a request with an error that is not retriable.
func IsFinal(err error) bool { return kafkalog.IsFinal(err) }

// MayPass reports whether reading a log may succeed at the next attempt, after it has failed with err.
func MayPass(err error) bool {
	return IsTemporary(err) || dial.Closed(err) || errors.Is(err, sarama.ErrOffsetOutOfRange)
}
