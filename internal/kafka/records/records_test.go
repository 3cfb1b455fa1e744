package records

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/batches"
)

// kmsgRecord returns an encoded record for a batch.
func kmsgRecord(i int, timestampDelta int64, key, value []byte, headers ...kmsg.Header) []byte {
	r := kmsg.Record{TimestampDelta64: timestampDelta, OffsetDelta: int32(i), Key: key, Value: value, Headers: headers}
	body := r.AppendTo(nil)[1:]
	return append(binary.AppendVarint(nil, int64(len(body))), body...)
}

// encode makes a batch of encoded records.
func encode(t interface{ Fatal(...any) }, codec kgo.CompressionCodecType, timestamp int64, records ...[]byte) []byte {
	raw := bytes.Join(records, nil)
	if codec != kgo.CodecNone {
		var err error
		if raw, err = compress(raw, codec); err != nil {
			t.Fatal(err)
		}
	}
	header := batches.Plain()
	header.PartitionLeaderEpoch, header.Attributes, header.FirstTimestamp, header.MaxTimestamp = -1, int16(codec), timestamp, timestamp
	return batches.Encode(header, len(records), raw)
}

var allCodecs = []kgo.CompressionCodecType{kgo.CodecNone, kgo.CodecGzip, kgo.CodecSnappy, kgo.CodecLz4, kgo.CodecZstd}

func decode(t interface{ Fatal(...any) }, b []byte) *Batch {
	batch, err := Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// A record has the same digest in every batch and codec. Different records have
// different digests: null differs from empty, and a byte of the key differs from a byte
// of the value.
func TestDigests(t *testing.T) {
	distinct := [][2][]byte{{nil, nil}, {{}, nil}, {nil, {}}, {{}, {}}, {{1}, nil}, {nil, {1}}, {{1}, {}}, {{1}, {2}}, {{1, 2}, {}}, {{}, {1, 2}}}
	var records [][]byte
	for i, kv := range distinct {
		records = append(records, kmsgRecord(i, int64(i), kv[0], kv[1]))
	}
	records = append(records, kmsgRecord(len(records), 99, []byte{1}, []byte{2}, kmsg.Header{Key: "h", Value: []byte{3}}))
	want := decode(t, encode(t, kgo.CodecNone, 1000, records...)).Digests(7)
	seen := make(map[uint64]int)
	for i, d := range want {
		if j, ok := seen[d.Sum]; ok {
			t.Errorf("records %d and %d have one digest", i, j)
		}
		seen[d.Sum] = i
	}
	if want[3].Time != 1003 || want[len(want)-1].Time != 1099 {
		t.Errorf("timestamps %d and %d", want[3].Time, want[len(want)-1].Time)
	}
	for _, codec := range allCodecs {
		if got := decode(t, encode(t, codec, 1000, records...)).Digests(7); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("codec %d: other digests", codec)
		}
	}
	if other := decode(t, encode(t, kgo.CodecNone, 1000, records...)).Digests(8); other[0].Sum == want[0].Sum {
		t.Error("another seed, the same digest")
	}
	alone := decode(t, encode(t, kgo.CodecNone, 1000, kmsgRecord(0, 5, distinct[5][0], distinct[5][1]))).Digests(7)
	if alone[0] != want[5] {
		t.Error("a record has another digest when it comes alone")
	}
}

// Nobody can make two records that have the same digest without knowing the seed. These two had
// the same xxHash64 with every second seed.
func TestDigestsCannotBeForged(t *testing.T) {
	const inverse = 0x0ba79078168d4baf // of xxHash64's second prime
	a, b := make([]byte, 120), make([]byte, 120)
	b[5+7] = 0x80 // a record's content begins with the lengths of its key and value: 3 bytes
	difference := uint64(1) << 30
	difference *= 0x9e3779b185ebca87 // the first prime
	binary.LittleEndian.PutUint64(b[5+32:], difference*inverse)
	batch := decode(t, encode(t, kgo.CodecNone, 1000, kmsgRecord(0, 0, nil, a), kmsgRecord(1, 0, nil, b)))
	for seed := range uint64(64) {
		if d := batch.Digests(seed); d[0].Sum == d[1].Sum {
			t.Errorf("seed %d: one digest for both", seed)
		}
	}
}

// A subset is a valid batch without a producer id. It holds the records that were kept,
// in their order, and kmsg can read it too.
func TestSubset(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		codec := rapid.SampledFrom(allCodecs).Draw(rt, "codec")
		n := rapid.IntRange(1, 20).Draw(rt, "records")
		var records [][]byte
		for i := range n {
			value := rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(rt, "value")
			records = append(records, kmsgRecord(i, rapid.Int64Range(-1000, 1000).Draw(rt, "delta"), nil, value))
		}
		keep := rapid.SliceOfN(rapid.Bool(), n, n).Draw(rt, "keep")
		keep[rapid.IntRange(0, n-1).Draw(rt, "kept")] = true
		b := decode(rt, encode(rt, codec, 1<<40, records...))
		var want []stamp.Record
		for i, d := range b.Digests(1) {
			if keep[i] {
				want = append(want, d)
			}
		}
		out, err := b.Subset(func(i int) bool { return keep[i] })
		if err != nil {
			rt.Fatal(err)
		}
		h, problem := wire.PeekBatch(out)
		if problem != wire.BatchOK || h.ProducerID != -1 || h.BaseSequence != -1 || h.CRC != wire.SumBatch(out) || int(h.RecordCount) != len(want) {
			rt.Fatalf("%v, %+v", problem, h)
		}
		got := decode(rt, out)
		if fmt.Sprint(got.Digests(1)) != fmt.Sprint(want) {
			rt.Fatalf("%v, want %v", got.Digests(1), want)
		}
		var foreign kmsg.RecordBatch
		if err := foreign.ReadFrom(out); err != nil {
			rt.Fatal(err)
		}
		if at, isDated := got.Date(); isDated {
			rt.Fatalf("a subset has the date %d", at)
		}
		now := 1<<40 + rapid.Int64Range(-1000, 1000).Draw(rt, "now")
		if out, err = got.Dated(now, rapid.SampledFrom([]string{"producer", "uncompressed", "lz4", "zstd"}).Draw(rt, "topic")); err != nil {
			rt.Fatal(err)
		}
		got = decode(rt, out)
		if at, isDated := got.Date(); !isDated || at > now || at < now-int64(n) || fmt.Sprint(got.Digests(1)) != fmt.Sprint(want) {
			rt.Fatalf("dated at %d: %d, %t, %v, want %v", now, at, isDated, got.Digests(1), want)
		}
	})
}

// A batch that is too large after decompression is an error, with every codec. Decode
// doesn't take much more memory than the limit before it notices.
func TestBombs(t *testing.T) {
	value := make([]byte, 3*maxInflated)
	for _, codec := range allCodecs[1:] {
		bomb := encode(t, codec, 0, kmsgRecord(0, 0, nil, value))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Decode(bomb)
		runtime.ReadMemStats(&after)
		took := after.TotalAlloc - before.TotalAlloc
		t.Logf("codec %d: %d bytes, %d MiB were allocated, %v", codec, len(bomb), took>>20, err)
		if err == nil || codec == kgo.CodecGzip && !errors.Is(err, errInflated) {
			t.Errorf("codec %d: %v", codec, err)
		}
		if took > 6*maxInflated { // the buffer grows while reading, and the race detector needs memory too
			t.Errorf("codec %d: %d MiB were allocated", codec, took>>20)
		}
	}
	// A frame with a false length.
	lie := binary.AppendUvarint(nil, 1<<31)
	if _, err := inflateSnappy(nil, append(lie, 0), maxInflated); !errors.Is(err, errInflated) {
		t.Errorf("snappy: %v", err)
	}
	framed := append(append([]byte{}, xerial...), 0, 0, 0, 1, 0, 0, 0, 1)
	framed = binary.BigEndian.AppendUint32(framed, 1<<31)
	if _, err := inflateSnappy(nil, framed, maxInflated); !errors.Is(err, errFraming) {
		t.Errorf("framed snappy: %v", err)
	}
}

// Too many tiny records are refused before they take memory. The highest number that is
// allowed takes at most 32 MiB.
func TestManyRecords(t *testing.T) {
	for _, c := range []struct {
		n  int
		ok bool
	}{{MaxRecords, true}, {MaxRecords + 1, false}} {
		b := encode(t, kgo.CodecGzip, 0, slices.Repeat([][]byte{kmsgRecord(0, 0, nil, nil)}, c.n)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Decode(b)
		runtime.ReadMemStats(&after)
		took := after.TotalAlloc - before.TotalAlloc
		t.Logf("%d records in %d bytes: %d KiB were allocated, %v", c.n, len(b), took>>10, err)
		if (err == nil) != c.ok || took > 32<<20 || !c.ok && took > 64<<10 {
			t.Errorf("%d records: %d bytes were allocated, %v", c.n, took, err)
		}
	}
}

// Damaged data is an error with every codec, wherever the data is damaged or ends.
func TestDamage(t *testing.T) {
	for _, codec := range allCodecs {
		whole := encode(t, codec, 0, kmsgRecord(0, 0, []byte("key"), bytes.Repeat([]byte("value"), 40)), kmsgRecord(1, 3, nil, []byte("x")))
		for n := wire.BatchHeaderLen; n < len(whole); n++ {
			cut := append([]byte{}, whole[:n]...)
			binary.BigEndian.PutUint32(cut[8:], uint32(n-12))
			if b, err := Decode(cut); err == nil {
				// lz4 and zstd have an end mark and checksums behind the last byte
				// of the records.
				if fmt.Sprint(b.Digests(1)) != fmt.Sprint(decode(t, whole).Digests(1)) {
					t.Errorf("codec %d: %d of %d bytes are other records", codec, n, len(whole))
				}
			}
		}
	}
	for _, body := range [][]byte{{}, {0}, {4, 0}, {0x80}, {10, 0, 0x80, 0x80, 0x80, 0x80}, {8, 0, 0, 0, 1}, {255, 255, 255, 255, 255, 255, 255, 255, 255, 1}} {
		if b, err := Decode(encode(t, kgo.CodecNone, 0, body)); err == nil {
			t.Errorf("% x was read as %d records", body, b.Len())
		}
	}
	unknown := encode(t, kgo.CodecNone, 0, kmsgRecord(0, 0, nil, nil))
	unknown[22] = 5 // attributes
	if _, err := Decode(unknown); err == nil || !strings.Contains(err.Error(), "codec 5") {
		t.Errorf("codec 5: %v", err)
	}
}

// Java clients use their own framing for snappy.
func TestFramedSnappy(t *testing.T) {
	raw := kmsgRecord(0, 0, nil, []byte("value"))
	block, err := compress(raw, kgo.CodecSnappy)
	if err != nil {
		t.Fatal(err)
	}
	block = bytes.TrimPrefix(block, xerial)
	framed := append(append([]byte{}, xerial...), 0, 0, 0, 1, 0, 0, 0, 1)
	framed = append(binary.BigEndian.AppendUint32(framed, uint32(len(block))), block...)
	got, err := inflateSnappy(nil, framed, maxInflated)
	if err != nil || !bytes.Equal(got, raw) {
		t.Errorf("%x, %v", got, err)
	}
}

// Decoding any bytes ends with records or an error. If a batch can be decoded, an equal
// batch can be built from it.
func FuzzDecode(f *testing.F) {
	for _, codec := range allCodecs {
		f.Add(encode(f, codec, 5, kmsgRecord(0, 0, []byte("k"), []byte("v")), kmsgRecord(1, 1, nil, nil)))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		batch, err := Decode(b)
		if err != nil {
			return
		}
		if n := len(batch.Digests(1)); n != batch.Len() {
			t.Fatalf("%d digests of %d records", n, batch.Len())
		}
		out, err := batch.Subset(func(int) bool { return true })
		if err != nil {
			t.Fatal(err)
		}
		if again, err := Decode(out); err != nil || fmt.Sprint(again.Digests(1)) != fmt.Sprint(batch.Digests(1)) {
			t.Fatalf("a batch of the same records: %v", err)
		}
	})
}

// Some consumers need the size of the content, which a zstd frame may leave out.
func TestZstdFramesHaveTheirSize(t *testing.T) {
	for _, size := range []int{1, 255, 256, 1 << 20} {
		out, err := compress(make([]byte, size), kgo.CodecZstd)
		if err != nil {
			t.Fatal(err)
		}
		var h zstd.Header
		if err := h.Decode(out); err != nil || !h.HasFCS || h.FrameContentSize != uint64(size) {
			t.Errorf("%d bytes: the frame says %d, %v", size, h.FrameContentSize, err)
		}
	}
}
