package upstream

import (
	"errors"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/upstream/dial"
)

// IsTemporary reports whether a search has failed for a temporary reason, such as a broker's restart.
// Such a search proves nothing, however often it fails.
func IsTemporary(err error) bool {
	var failed *dial.Error
	if errors.As(err, &failed) && (failed.Step == dial.StepResolve || failed.Step == dial.StepConnect) {
		return true
	}
	return kafkalog.IsTemporary(err)
}

// MayPass reports whether reading a log may succeed at the next attempt, after it has failed with err.
func MayPass(err error) bool {
	return IsTemporary(err) || dial.Closed(err) || errors.Is(err, sarama.ErrOffsetOutOfRange)
}
