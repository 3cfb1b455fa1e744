package kafkalog

import (
	"errors"
	"slices"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
)

// ErrNotCommitted means that a batch may lie above the high watermark, where it can't be read yet.
var ErrNotCommitted = errors.New("the leader has batches that not all in-sync replicas have yet")

// ErrWithheld means that a broker has records, and has not sent them in time.
var ErrWithheld = errors.New("the broker is too slow to return old messages; check its remote storage")

// ErrTooMuch means that the limit of reads was reached. The batch may come later in the log.
var ErrTooMuch = errors.New("there are too many records to look through")

// IsTemporary reports whether a broker's error is temporary, as during a restart.
// upstream.IsTemporary also covers the errors of connecting.
func IsTemporary(err error) bool {
	return slices.ContainsFunc([]error{
		ErrNotCommitted, ErrWithheld, sarama.ErrOutOfBrokers, sarama.ErrLeaderNotAvailable, sarama.ErrNotLeaderForPartition,
		sarama.ErrOffsetNotAvailable, sarama.ErrUnknownTopicOrPartition,
	}, func(one error) bool { return errors.Is(err, one) })
}

// IsFinal reports whether a broker has refused a request with an error that is not retriable.
func IsFinal(err error) bool {
	var code sarama.KError
	return errors.As(err, &code) && !kafkaerr.IsRetriable(int16(code))
}

// IsElsewhere reports whether a broker has refused a request because it does not serve the partition.
func IsElsewhere(err error) bool {
	return errors.Is(err, sarama.ErrNotLeaderForPartition) || errors.Is(err, sarama.ErrReplicaNotAvailable) || errors.Is(err, sarama.ErrKafkaStorageError)
}
