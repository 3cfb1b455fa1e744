package redisstore

import (
	"cmp"
	"context"
	"math/bits"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// Batch is a batch of records whose ids are claimed for a slot.
type Batch struct {
	Records []ids.Record
	Slot    ids.Slot
	At      int64         // when the ids are claimed, in milliseconds
	Window  time.Duration // of its rule; 0 for Config.Window
	Held    []ids.Held    // what the store holds, one for each record
	Unsure  bool          // Claim has failed, and ids may be pending in the slot
	// NeedsAnswer says that the caller writes nothing into the slot if Claim fails. The claim is then withdrawn.
	NeedsAnswer bool
	// LeavesSummary says that the batch's retry may be unable to read the slot; see summary.go.
	LeavesSummary bool
	// IsFilled says that lost ids are read from the topic, so the caller must learn of a loss at once; see EpochOf.
	IsFilled bool

	epoch uint64 // see ClaimedIn
	asked int    // the store was asked for no record from this index on
}

// ClaimedIn returns the store's epoch when it began to answer a batch's claim.
func ClaimedIn(b *Batch) uint64 { return b.epoch }

// extraPendingTTL is how much longer a pending id is kept than a stored one. It must be kept for as long as the
// brokers remember the slot's producer id, which is a day.
const extraPendingTTL = 24 * time.Hour

// request is the claim of one id.
type request struct {
	batch *Batch
	i     int // the index of its record

	// These are about the last command that was made for it.
	at      int // its index in its pipeline
	answer  *redis.StatusCmd
	isGroup bool
}

// wasFree reports whether the store has said that the id is claimed now.
func (q *request) wasFree() bool {
	if q.isGroup {
		return q.answer.Val() == "1"
	}
	return q.answer != nil && q.answer.Err() == redis.Nil
}

// Claim claims the ids of some batches. If it fails, Batch.Unsure says
// whether ids may be pending in a batch's slot.
func (s *backend) Claim(ctx context.Context, batches []*Batch) error {
	size := 0
	for _, b := range batches {
		size += len(b.Records)
	}
	requests := make([]request, 0, size)
	// An id that comes twice in a batch is claimed only once; see the type noRetry for the reason. The same holds
	// for records that only look the same: see ids.Shared.
	type repeat struct{ first, again *ids.Held }
	var repeats []repeat
	for _, b := range batches {
		b.Held = make([]ids.Held, len(b.Records))
		b.epoch, b.asked = s.epoch.number.Load(), 0
		s.near.lookUp(b)
		first := newFirstFingerprints(b.Records)
		for i := range b.Records {
			if b.Records[i].ID == (ids.ID{}) {
				continue
			}
			n := first.add(i)
			if n != i {
				repeats = append(repeats, repeat{&b.Held[n], &b.Held[i]})
			} else if !b.Held[i].Stored {
				requests = append(requests, request{batch: b, i: i})
			}
		}
	}
	defer func() {
		for _, r := range repeats {
			*r.again = *r.first
		}
	}()
	if len(requests) == 0 {
		return nil
	}
	if err := s.down.Load(); err != nil {
		return *err
	}
	sets := newSetList()
	defer sets.release()
	err := s.sendClaims(ctx, requests, sets)
	if err != nil {
		s.noteUnanswered(batches)
		return err
	}
	for n := range requests {
		q := &requests[n]
		h := &q.batch.Held[q.i]
		if q.wasFree() {
			*h = ids.Held{Slot: q.batch.Slot, At: q.batch.At}
			if r := &q.batch.Records[q.i]; r.IsExact() {
				h.Place = r.At(0, 0)
			}
			continue
		}
		*h, err = parse(q.answer.Val(), q.batch.Slot.Topic)
		if err != nil {
			s.errors.Add(1)
			s.unreadable.Do(func() {
				notice.StoreEntryUnreadable.Log(s.cfg.Log, zap.Error(err))
			})
			return err
		}
	}
	for _, b := range batches {
		b.Unsure = false
	}
	return nil
}

// firstFingerprints finds the first record with each Fingerprint. It is a hash table with linear probing, since a
// Fingerprint is a digest already.
type firstFingerprints struct {
	records []ids.Record
	cells   []int32 // an index + 1, or 0 if the cell is free
}

func newFirstFingerprints(records []ids.Record) firstFingerprints {
	return firstFingerprints{records, make([]int32, 2<<bits.Len(uint(len(records))))}
}

// add adds record i, and returns the index of the first record with the same Fingerprint.
func (f firstFingerprints) add(i int) int {
	fingerprint := f.records[i].Fingerprint
	for at := fingerprint * 0x9e3779b97f4a7c15 >> 32; ; at++ {
		cell := &f.cells[at&uint64(len(f.cells)-1)]
		if *cell == 0 {
			*cell = int32(i + 1)
		}
		if f.records[*cell-1].Fingerprint == fingerprint {
			return int(*cell - 1)
		}
	}
}

// milliseconds returns the argument for PX. It is at least 1.
func milliseconds(d time.Duration) string { return strconv.FormatInt(max(1, d.Milliseconds()), 10) }

// window returns the window of a rule, or Config.Window if the rule has none.
func (s *backend) window(ofRule time.Duration) time.Duration { return cmp.Or(ofRule, s.cfg.Window) }
