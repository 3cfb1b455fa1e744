package records

import (
	"bytes"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
)

func batchAt(first int64, records ...kmsg.Record) []byte {
	h := kmsg.RecordBatch{ProducerID: 7, FirstSequence: 3, FirstTimestamp: first, MaxTimestamp: first}
	for _, r := range records {
		h.MaxTimestamp = max(h.MaxTimestamp, first+r.TimestampDelta64)
	}
	return batches.Of(h, records...)
}

// The result is the batch that a client would have made of all records, also with missing timestamps.
func TestJoin(t *testing.T) {
	t.Parallel()
	record := func(value string, delta int64) kmsg.Record {
		return kmsg.Record{Value: []byte(value), TimestampDelta64: delta, Headers: []kmsg.Header{{Key: "id", Value: []byte(value)}}}
	}
	const now = 1_800_000_000_000
	got, _ := Join(nil, [][]byte{batchAt(now, record("a", 0), record("b", 5)), batchAt(-1, record("c", 0)), batchAt(now+900, record("d", 0))})
	if want := batchAt(now, record("a", 0), record("b", 5), record("c", -1-now), record("d", 900)); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

// Join must not mend what a broker would refuse.
func TestJoinRefusesDamage(t *testing.T) {
	t.Parallel()
	one := batches.Records(kmsg.Record{Value: []byte("a")})
	flipped := batchAt(0, kmsg.Record{Value: []byte("a")})
	flipped[len(flipped)-2] ^= 1
	for name, bad := range map[string][]byte{
		"a wrong checksum":       flipped,
		"a wrong offset":         batches.Encode(batches.Plain(), 2, bytes.Repeat(one, 2)),
		"fewer records":          batches.Encode(batches.Plain(), 2, one),
		"bytes behind a record":  batches.Encode(batches.Plain(), 1, append(bytes.Clone(one), 0)),
		"a record that is short": batches.Encode(batches.Plain(), 1, one[:len(one)-1]),
	} {
		if _, problem := wire.PeekBatch(bad); problem != wire.BatchOK {
			t.Fatalf("%s: the header is %v", name, problem)
		}
		if got, fewer := Join(nil, [][]byte{batchAt(0, kmsg.Record{}), bad}); got != nil || fewer != 1 {
			t.Errorf("%s is joined", name)
		}
	}
}

func TestJoinedBatchFitsIntoARequest(t *testing.T) {
	t.Parallel()
	half := batchAt(0, kmsg.Record{Value: make([]byte, maxJoinedBatch/2)})
	if got, fewer := Join(nil, [][]byte{half, half}); got != nil || fewer != 1 {
		t.Errorf("the joined batch has %d bytes", len(got))
	}
}

// A joined batch decompresses to no more than 1 MiB. What an earlier release has joined may have 4 MiB.
func TestJoinedRecordsAreLimited(t *testing.T) {
	t.Parallel()
	for _, codec := range allCodecs[1:] {
		parts := slices.Repeat([][]byte{encode(t, codec, 0, kmsgRecord(0, 0, nil, make([]byte, 100<<10)))}, 40)
		if got, fewer := Join(nil, parts); got != nil || fewer != 9 {
			t.Errorf("codec %d: 4000 KiB are joined into %d bytes, and %d parts are to be tried", codec, len(got), fewer)
		}
		if got, _ := Join(nil, parts[:9]); got == nil {
			t.Errorf("codec %d: 900 KiB are not joined", codec)
		}
		if got, _ := JoinAgain(nil, parts); got == nil {
			t.Errorf("codec %d: 4000 KiB are not joined again", codec)
		}
	}
}

func TestIsKeyless(t *testing.T) {
	t.Parallel()
	without, with := kmsg.Record{Value: []byte("a")}, kmsg.Record{Key: []byte{}, Value: []byte("a")}
	packed, err := compress(batches.Records(without), kgo.CodecGzip)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		batch []byte
		want  bool
	}{
		"no keys":      {batchAt(0, without, without), true},
		"an empty key": {batchAt(0, without, with), false},
		"compressed":   {batches.Encode(kmsg.RecordBatch{Attributes: int16(kgo.CodecGzip)}, 1, packed), true},
		"too short":    {batches.Encode(kmsg.RecordBatch{}, 2, batches.Records(without)), false},
		"no batch":     {nil, false},
	} {
		if got := IsKeyless(c.batch); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
