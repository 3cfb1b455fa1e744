package receipts

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// unsure is Receipts with one copy whose outcome is unknown. Each letter is a record.
type unsure struct {
	*Table
	t *testing.T
}

func newUnsure(t *testing.T, letters string) unsure {
	u := unsure{New(Config{Memory: 1 << 20, Log: zap.NewNop()}), t}
	_, records := u.batch(letters)
	u.change(func(t *stamp.Table) { t.Read(t.Open(place, stamp.Slot{}, stamp.Unknown, unknownOffset, 0), records) })
	return u
}

func (u unsure) batch(letters string) ([]byte, []stamp.Record) {
	var all []kmsg.Record
	for _, letter := range []byte(letters) {
		all = append(all, kmsg.Record{Value: []byte{letter}})
	}
	b := batches.Of(batches.Plain(), all...)
	records, err := u.Digest(b)
	if err != nil {
		u.t.Fatal(err)
	}
	return b, records
}

func (u unsure) submit(letters string) stamp.Verdict {
	_, records := u.batch(letters)
	v, _ := u.Submit(stamp.Question{Place: place, Records: records, Sure: true})
	return v
}

// fill writes a retry into the copy's slot. The broker answers with a code, and leaves the offset at 0.
func (u unsure) fill(letters string, code int16) (stored bool) {
	stored, _ = u.Filled(u.submit(letters), produceerr.Response{Code: code}, false)
	return stored
}

// DUPLICATE_SEQUENCE_NUMBER does not tell the size of the batch in a slot. So the log has to show
// whether the slot holds all records, or only those of a partial retry.
func TestDuplicateSequenceForAPart(t *testing.T) {
	t.Parallel()
	for code, want := range map[int16]stamp.Kind{wire.None: stamp.New, wire.DuplicateSequenceNumber: stamp.Search} {
		u := newUnsure(t, "abc")
		u.fill("bc", code)
		if got := u.submit("a").Kind; got != want {
			t.Errorf("after code %d, the verdict for the other record is %v, want %v", code, got, want)
		}
	}
}

// If a part may have filled the slot, that error for the whole batch does not show that all is stored.
func TestDuplicateSequenceAfterAPart(t *testing.T) {
	t.Parallel()
	for first, want := range map[string]bool{"abc": true, "bc": false} {
		u := newUnsure(t, "abc")
		u.fill(first+"x", wire.RequestTimedOut)
		if got := u.fill("abcx", wire.DuplicateSequenceNumber); got != want {
			t.Errorf("after %s: stored is %v", first, got)
		}
		if v := u.submit("abc"); want && v.Claims[0].Offset() != unknownOffset {
			t.Errorf("the offset beside an error is believed: %d", v.Claims[0].Offset())
		}
	}
}

// A copy above the high watermark can vanish with its leader, so the next retry has to search again.
func TestACopyAboveTheHighWatermark(t *testing.T) {
	t.Parallel()
	for isUncommitted, want := range map[bool]stamp.Kind{false: stamp.LeaveOut, true: stamp.Search} {
		u := newUnsure(t, "abc")
		u.fill("abcx", wire.OutOfOrderSequenceNumber)
		batch, records := u.batch("abc")
		find := func(context.Context, kafkalog.Search) (kafkalog.Found, error) {
			return kafkalog.Found{Batch: batch, IsUncommitted: isUncommitted}, nil
		}
		if _, err := u.Search(t.Context(), u.submit("abc").Copy, records, "topic", find, zap.NewNop()); err != nil {
			t.Fatal(err)
		}
		if got := u.submit("abc").Kind; got != want {
			t.Errorf("uncommitted: %t; the verdict is %v, want %v", isUncommitted, got, want)
		}
	}
}
