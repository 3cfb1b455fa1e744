package receipts

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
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
	b, _ := u.batch(letters)
	stored, _, err := u.Fill(u.submit(letters), b, func([]byte) (*kmsg.ProduceResponseTopicPartition, error) {
		return &kmsg.ProduceResponseTopicPartition{ErrorCode: code}, nil
	})
	if err != nil {
		u.t.Fatal(err)
	}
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
