package emulator

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// log returns the log of a partition. It is read over the standIn's own connection, and so with the
// rights of the client if that has logged in itself.
func (s *standIn) log(at place) *logReader {
	return &logReader{kafkalog.Reader{Ask: s.ask, Topic: at.topic, Index: at.index}, s.patience()}
}

// logReader searches a partition's log.
type logReader struct {
	kafkalog.Reader
	patience time.Duration // how long it waits for the followers
}

// maxPatience is how long a search waits for the followers. Without a limit, too few in-sync replicas
// would block it for ever, and with it all other partitions on the connection.
const maxPatience = 5 * time.Second

// patience returns how long a search may wait for the followers. If such a wait has timed out in the
// last minute, it is very short.
func (s *standIn) patience() time.Duration {
	if time.Since(s.waitTimedOut) < time.Minute {
		return kafkalog.Pause
	}
	return maxPatience
}

// maxReads limits how often a search reads from the log, 1 MiB each time.
const maxReads = 256

// scan calls each for every batch from an offset on, until each returns false or the leader's log ends.
// It returns the offset after what was read.
func (r *logReader) scan(from int64, each func(*wire.BatchHeader, []byte) bool) (next int64, err error) {
	done := false
	span := kafkalog.Span{From: from, End: kafkalog.ToLeadersEnd, Reads: maxReads, Patience: r.patience, Until: func() bool { return done }}
	// The end of the connection ends the reading.
	return r.Read(context.Background(), span, func(h *wire.BatchHeader, raw []byte) { done = done || !each(h, raw) })
}

// holds reports whether the log has a batch at an offset. content may be nil.
func (r *logReader) holds(b emulate.Batch, offset int64, content []byte) (there bool, err error) {
	_, err = r.scan(offset, func(h *wire.BatchHeader, raw []byte) bool {
		marked, unmarked := compare(b, content, h, raw)
		there = h.BaseOffset == offset && (marked && !isUsedAgain(b, content, raw) || unmarked)
		return false
	})
	if errors.Is(err, sarama.ErrOffsetOutOfRange) {
		return false, nil
	}
	return there, err
}

// finding is the result of a search for a batch.
type finding struct {
	offset   int64 // −1 if it isn't there
	next     int64 // what was read lies before this offset; −1 if that isn't known
	last     int32 // the sequence of its last record
	unmarked bool  // there is an equal batch without any mark
}

// search looks for a batch from an offset on. content may be nil. If orEqual is set, it also looks at
// batches without its mark.
func (r *logReader) search(b emulate.Batch, from int64, content []byte, orEqual bool) (found finding, err error) {
	found = finding{offset: -1, last: b.Last}
	each := func(h *wire.BatchHeader, raw []byte) bool {
		if !orEqual && !kafkalog.IsMarked(h, b) {
			return true
		}
		marked, unmarked := compare(b, content, h, raw)
		if marked {
			sequences := wire.BatchHeader{BaseSequence: b.First, LastOffsetDelta: h.LastOffsetDelta}
			found.offset, found.last = h.BaseOffset, sequences.LastSequence()
		} else if unmarked && content != nil {
			found.unmarked = true
		}
		return !marked || isUsedAgain(b, content, raw) // then its own copy may lie further on
	}
	found.next, err = r.scan(from, each)
	if errors.Is(err, sarama.ErrOffsetOutOfRange) {
		found.next = -1
		from, err = r.Offset(context.Background(), kafkalog.AsConsumer, kafkalog.Oldest)
		if err == nil {
			found.next, err = r.scan(from, each)
		}
	}
	return found, err
}

// compare reports whether a stored batch has the mark of b, or has no mark at all and the records in
// content. Some brokers don't keep marks.
func compare(b emulate.Batch, content []byte, h *wire.BatchHeader, raw []byte) (marked, unmarked bool) {
	if kafkalog.IsMarked(h, b) {
		return true, false
	}
	if h.ProducerID >= 0 || h.BaseSequence >= 0 {
		return false, false
	}
	if content == nil {
		return false, true
	}
	same, _ := records.Same(content, raw)
	return false, same
}

// isUsedAgain reports whether a stored batch with the mark of b has other records than content. Then
// its client has used the sequences again, and b is another batch. That does not hold for Oncegate's own
// stamps: Oncegate writes other records into a slot to learn what fills it.
func isUsedAgain(b emulate.Batch, content, raw []byte) bool {
	if content == nil || isLeased(b.ProducerID) {
		return false
	}
	same, known := records.Same(content, raw)
	return known && !same
}
