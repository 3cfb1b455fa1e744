package logs

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/wire"
)

// mostPauses is how often a reader waits for the followers before it gives up.
const mostPauses = 10

// Read calls each for the batches from an offset on, and returns the offset behind the last one.
// It reads at least once, and stops at end or after so many reads of 1 MiB. It skips what Kafka has
// deleted. If the followers lag behind end, the error is ErrNotCommitted.
func (r *Reader) Read(ctx context.Context, from, end int64, reads int, each func(*wire.BatchHeader, []byte)) (behind int64, err error) {
	for paused := 0; reads > 0; {
		behind, err := r.committed(ctx, from, each)
		if errors.Is(err, sarama.ErrOffsetOutOfRange) {
			if behind, err = r.Start(ctx); behind <= from { // the log ends before from
				return from, err
			}
		}
		switch {
		case err != nil:
			return from, err
		case behind >= end || behind == from && r.end >= end:
			return behind, nil
		case behind > from:
			from, paused, reads = behind, 0, reads-1
		case paused == mostPauses:
			return from, fmt.Errorf("can't read %s/%d to its end: %w", r.Topic, r.Index, ErrNotCommitted)
		default:
			paused++
			sleep(ctx, searchPause)
		}
	}
	return from, nil
}

// UpTo calls f for the batches from one offset to another. It waits until the followers have them.
func (r *Reader) UpTo(ctx context.Context, from, end int64, f func(*wire.BatchHeader, []byte)) error {
	for paused := 0; from < end; {
		behind, err := r.committed(ctx, from, f)
		switch {
		case err != nil:
			return err
		case behind > from:
			from, paused = behind, 0
		case r.end >= end: // compaction has removed the rest
			return nil
		case paused == mostPauses:
			return ErrNotCommitted
		default:
			paused++
			sleep(ctx, searchPause)
		}
	}
	return nil
}

// CatchUp calls each for the batches from one offset to another, and returns where to go on.
func (r *Reader) CatchUp(ctx context.Context, from, end int64, each func(*wire.BatchHeader, []byte)) (behind int64, err error) {
	for paused := 0; from < end; {
		behind, err := r.committed(ctx, from, each)
		if errors.Is(err, sarama.ErrOffsetOutOfRange) { // Kafka has deleted these records meanwhile
			return -1, err
		}
		if err != nil {
			return from, err
		}
		if behind > from {
			from, paused = behind, 0
			continue
		}
		if paused++; paused > mostPauses {
			return from, fmt.Errorf("can't read %s/%d to its end: %w", r.Topic, r.Index, ErrNotCommitted)
		}
		sleep(ctx, searchPause)
	}
	return from, nil
}

// NotYetCommitted is the time after which Scan reads again, if not all in-sync replicas have a batch.
const NotYetCommitted = 50 * time.Millisecond

// MostReads is how often a search reads from the log, 1 MiB each time.
const MostReads = 256

// Scan calls each for every batch from an offset on, until each returns false or the log ends. It
// waits for batches that the leader has and that can't be read yet. If that takes too long, the error
// is sarama.ErrNotEnoughReplicas. It returns the offset behind what was read.
func (r *Reader) Scan(from int64, patience time.Duration, each func(*wire.BatchHeader, []byte) bool) (behind int64, err error) {
	ctx := context.Background() // the end of the connection ends it
	end := int64(math.MaxInt64)
	for reads := 0; ; {
		current, err := r.Offset(ctx, AsReplica, Newest)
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
				if patience -= NotYetCommitted; patience < 0 {
					return behind, sarama.ErrNotEnoughReplicas
				}
				time.Sleep(NotYetCommitted)
				break // another leader may have a shorter log
			}
			if from = behind; reads == MostReads {
				return behind, ErrTooMuch
			}
			reads++
		}
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
