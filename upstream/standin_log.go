package upstream

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
)

// log returns the log of a partition. It is read over the standIn's own connection, and so with the
// rights of the client if that has logged in itself.
func (s *standIn) log(at place) *logReader {
	return &logReader{ask: s.ask, topic: at.topic, index: at.index, patience: s.patience()}
}

// mostPatience is how long a search waits for the followers. With too few of them, it would wait for
// ever, and so would all other partitions on the connection.
const mostPatience = 5 * time.Second

// patience returns how long a search may wait for the followers. If one has just waited in vain, the
// next ones hardly wait.
func (s *standIn) patience() time.Duration {
	if time.Since(s.waitedInVain) < time.Minute {
		return notYetCommitted
	}
	return mostPatience
}

// Sometimes a batch can't be read yet, because not all in-sync replicas have it. The log is then
// read again after this time.
const notYetCommitted = 50 * time.Millisecond

// errTooMuch means that a batch may lie behind what was read.
var errTooMuch = errors.New("there are too many records to look through")

// mostReads is how often a search reads from the log, 1 MiB each time.
const mostReads = 256

// scan calls each for every batch from an offset on, until each returns false or the log ends. It
// waits for batches that the leader has and that can't be read yet. If that takes too long, the error
// is sarama.ErrNotEnoughReplicas. It returns the offset behind what was read.
func (r *logReader) scan(from int64, each func(*wire.BatchHeader, []byte) bool) (behind int64, err error) {
	ctx := context.Background() // the end of the connection ends it
	end, patience := int64(math.MaxInt64), r.patience
	for reads := 0; ; {
		current, err := r.offset(ctx, aReplica, newest)
		if err != nil {
			return from, err
		}
		// Others may keep writing, and then the followers never reach the current end.
		end = min(end, current)
		if from > end { // the log was cut off, or the topic was created again
			return from, sarama.ErrOffsetOutOfRange
		}
		for more := true; ; {
			behind, err := r.committed(ctx, from, func(h *wire.BatchHeader, raw []byte) { more = more && each(h, raw) })
			if err != nil || !more || behind >= end {
				return behind, err
			}
			if behind == from {
				if patience -= notYetCommitted; patience < 0 {
					return behind, sarama.ErrNotEnoughReplicas
				}
				time.Sleep(notYetCommitted)
				break // another leader may have a shorter log
			}
			if from = behind; reads == mostReads {
				return behind, errTooMuch
			}
			reads++
		}
	}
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

// finding is what a log holds of a batch.
type finding struct {
	offset   int64 // −1 if it isn't there
	behind   int64 // what was read lies before this offset; −1 if that isn't known
	last     int32 // the sequence of its last record
	unmarked bool  // there is an equal batch without any mark
}

// search looks for a batch from an offset on. content may be nil. If orEqual is set, it also looks at
// batches without its mark.
func (r *logReader) search(b emulate.Batch, from int64, content []byte, orEqual bool) (found finding, err error) {
	found = finding{offset: -1, last: b.Last}
	each := func(h *wire.BatchHeader, raw []byte) bool {
		if !orEqual && !isMarked(h, b) {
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
	found.behind, err = r.scan(from, each)
	if errors.Is(err, sarama.ErrOffsetOutOfRange) {
		found.behind = -1
		if from, err = r.offset(context.Background(), aConsumer, oldest); err == nil {
			found.behind, err = r.scan(from, each)
		}
	}
	return found, err
}

// compare reports whether a stored batch has the mark of b, or has no mark at all and the records in
// content. Some brokers don't keep marks.
func compare(b emulate.Batch, content []byte, h *wire.BatchHeader, raw []byte) (marked, unmarked bool) {
	if isMarked(h, b) {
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
// its client has used the sequences again, and b is another batch. Not so for Oncegate's own stamps: it
// writes other records into a slot to learn what fills it.
func isUsedAgain(b emulate.Batch, content, raw []byte) bool {
	if content == nil || isLeased(b.ProducerID) {
		return false
	}
	same, known := records.Same(content, raw)
	return known && !same
}

// isMarked reports whether a stored batch has the mark of b.
func isMarked(h *wire.BatchHeader, b emulate.Batch) bool {
	epoch, sequence := b.Mark()
	return h.ProducerID < 0 && h.ProducerEpoch == epoch && h.BaseSequence == sequence
}
