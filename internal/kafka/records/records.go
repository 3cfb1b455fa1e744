// Package records decodes record batches. It computes digests of their records, and
// makes new batches from some of their records. Oncegate needs this for producers without a
// producer id, for topics with a rule, and for Kafka without idempotence.
package records

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/minio/highwayhash"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Batch is a decoded record batch of magic 2.
type Batch struct {
	header  wire.BatchHeader
	encoded []byte // what follows the header
	room    *room  // where the decompressed records are counted; nil if nowhere
	records []record
	deltas  []int64 // the offset of each record in the batch; nil unless compaction has removed some
	// noCounters is set once ReadIDs has found that Counters has nothing to report.
	noCounters bool
}

// record is one record of a batch. Its offset in the batch is its index.
type record struct {
	attributes     byte
	tombstone      bool  // its value is null; an empty value is a value
	headers        int32 // where they begin in content; −1 if record key or value can't be read
	timestampDelta int64
	content        []byte // record key, value and headers, as they are encoded
}

// MaxRecords limits the number of records in one batch. A few kilobytes can decompress
// to millions of empty records, and each takes more memory decoded than encoded.
const MaxRecords = 1 << 18

// minRecord is the length of an empty record: a byte for each of its length,
// attributes, timestamp, offset, key, value and count of headers.
const minRecord = 7

// maxRecordHead is the most that a record has before its content: its length, attributes, timestamp and offset.
const maxRecordHead = 5 + 1 + 10 + 3

// Open reads the records of one batch, with any codec. The result refers to b. Open fails if there
// are more than 262,144 records, or if they take more than 32 MiB after decompression.
//
// The caller must call Release. Other batches may wait for the memory, so until then it must not wait
// for the network, and must not open or decode another batch.
func Open(b []byte) (*Batch, error) {
	h, problem := wire.PeekBatch(b)
	if problem != wire.BatchOK {
		return nil, fmt.Errorf("the records are %v", problem)
	}
	return open(h, b)
}

// OpenStored opens a batch from a log. whole is false if compaction has removed some
// of its records. Then the index of a record does not tell its offset.
func OpenStored(b []byte) (batch *Batch, whole bool, err error) {
	switch h, problem := wire.PeekBatch(b); {
	case problem != wire.BatchBadCount:
		batch, err = Open(b)
		whole = true
	case h.RecordCount > 0:
		batch, err = open(h, b)
	default:
		batch = &Batch{header: h}
	}
	return batch, whole, err
}

// Decode is like Open, but the result needs no Release, and its memory is not counted. It is for a
// caller that drops the batch at once.
func Decode(b []byte) (*Batch, error) {
	batch, err := Open(b)
	batch.detach()
	return batch, err
}

// DecodeStored is to OpenStored as Decode is to Open.
func DecodeStored(b []byte) (batch *Batch, whole bool, err error) {
	batch, whole, err = OpenStored(b)
	batch.detach()
	return batch, whole, err
}

func open(h wire.BatchHeader, b []byte) (*Batch, error) {
	if h.RecordCount > MaxRecords {
		return nil, fmt.Errorf("%w: it has %d records, more than %d", ErrTooLarge, h.RecordCount, MaxRecords)
	}
	batch := released.Get().(*Batch)
	*batch = Batch{header: h, encoded: b[wire.BatchHeaderLen:], records: batch.records}
	if err := batch.load(); err != nil {
		batch.Release()
		return nil, err
	}
	return batch, nil
}

// load decompresses the records, and splits them.
func (b *Batch) load() (err error) {
	h, raw := &b.header, b.encoded
	if codec := codecOf(h.Attributes); codec != 0 {
		raw, b.room, err = inflateInRoom(raw, codec, h.RecordCount)
		if err != nil {
			return fmt.Errorf("the records can't be decompressed: %w", err)
		}
	}
	// Don't trust RecordCount for the allocation.
	b.records = slices.Grow(b.records, max(0, min(int(h.RecordCount), len(raw)/minRecord)))
	for i := range int(h.RecordCount) {
		length, n := varint(raw)
		if n <= 0 || length < 0 || length > int64(len(raw)-n) {
			return fmt.Errorf("the batch claims %d records and ends after %d", h.RecordCount, i)
		}
		b.records = append(b.records, record{})
		if !b.records[i].parse(raw[n : n+int(length)]) {
			return fmt.Errorf("record %d can't be read", i)
		}
		if h.RecordCount <= h.LastOffsetDelta {
			b.deltas = append(b.deltas, offsetDelta(raw[n:]))
		}
		raw = raw[n+int(length):]
	}
	return nil
}

// unload drops the decompressed records, so that the batch may wait. load brings them back.
func (b *Batch) unload() {
	b.records, b.deltas = nil, nil
	b.leaveRoom()
}

// detach gives the batch's place back, but keeps its records. b may be nil.
func (b *Batch) detach() {
	if b != nil {
		b.room.leaveWithBuffer()
		b.room = nil
	}
}

func (b *Batch) leaveRoom() {
	if b != nil {
		b.room.leave()
		b.room = nil
	}
}

// Offset returns the offset of record i of a stored batch, from which compaction may have removed others.
func (b *Batch) Offset(i int) int64 {
	if b.deltas != nil {
		return b.header.BaseOffset + b.deltas[i]
	}
	return b.header.BaseOffset + int64(i)
}

// offsetDelta returns the offset in its batch of a record that can be parsed.
func offsetDelta(record []byte) int64 {
	_, n := varint(record[1:]) // the timestamp
	delta, _ := varint(record[1+n:])
	return delta
}

var released = sync.Pool{New: func() any { return new(Batch) }}

// maxReleased is the largest number of records whose memory is reused.
const maxReleased = 1 << 13

// Release lets another batch have the memory of b, which may be nil.
func (b *Batch) Release() {
	b.leaveRoom()
	if b != nil && cap(b.records) <= maxReleased {
		clear(b.records)
		*b = Batch{records: b.records[:0]}
		released.Put(b)
	}
}

// parse splits a record, and reports whether it can be read. b doesn't include the record's length field.
func (r *record) parse(b []byte) bool {
	if len(b) == 0 {
		return false
	}
	delta, n := varint(b[1:])
	if n <= 0 {
		return false
	}
	_, m := varint(b[1+n:]) // the offset delta
	if content := len(b) - 1 - n - m; m <= 0 || content < 3 {
		return false
	}
	r.attributes, r.timestampDelta = b[0], delta
	r.setContent(b[1+n+m:])
	return true
}

// setContent sets the content, and finds its headers.
func (r *record) setContent(content []byte) {
	r.content, r.headers = content, -1
	_, at := fieldAt(content, 0) // the record key
	if value, end := fieldAt(content, at); end >= 0 {
		r.tombstone, r.headers = value == nil, int32(end)
	}
}

// Len returns the number of records.
func (b *Batch) Len() int { return len(b.records) }

// ContentBytes returns the size of all record keys, values and headers, without compression.
func (b *Batch) ContentBytes() (size int) {
	for i := range b.records {
		size += len(b.records[i].content)
	}
	return size
}

// Digests returns a digest of each record's content. Digests with the same seed can be compared.
// The seed is secret, so that nobody can make two records with the same digest.
func (b *Batch) Digests(seed uint64) []stamp.Record {
	var secret [highwayhash.Size]byte
	binary.BigEndian.PutUint64(secret[:], seed)
	sum := func(b []byte) uint64 {
		return max(1, highwayhash.Sum64(b, secret[:])) // 0 stands for none
	}
	digests := make([]stamp.Record, len(b.records))
	for i := range b.records {
		r := &b.records[i]
		digests[i] = stamp.Record{Sum: sum(r.content), Time: b.header.BaseTimestamp + r.timestampDelta}
		if key := r.key(); key != nil {
			digests[i].Key = sum(key)
		}
	}
	return digests
}

// StoredDigests returns a digest for each offset of a batch from a log. A digest is zero if compaction has
// removed the record.
func StoredDigests(b []byte, seed uint64) ([]stamp.Record, error) {
	batch, whole, err := OpenStored(b)
	if err != nil {
		return nil, err
	}
	defer batch.Release()
	digests, last := batch.Digests(seed), int64(batch.header.LastOffsetDelta)
	if whole {
		return digests, nil
	}
	if last < 0 || last >= MaxRecords || len(batch.deltas) != len(digests) {
		return nil, fmt.Errorf("a batch of %d records claims %d offsets", len(digests), last+1)
	}
	byOffset := make([]stamp.Record, last+1)
	for i, delta := range batch.deltas {
		if delta < 0 || delta > last {
			return nil, fmt.Errorf("record %d lies outside of its batch", i)
		}
		byOffset[delta] = digests[i]
	}
	return byOffset, nil
}

// Times returns the earliest and the latest timestamp of the records.
func (b *Batch) Times() (oldest, newest int64) {
	var least, most int64
	for i := range b.records {
		delta := b.records[i].timestampDelta
		least, most = min(least, delta), max(most, delta)
	}
	return b.header.BaseTimestamp + least, b.header.BaseTimestamp + most
}

// Same reports whether two batches hold the same records. It ignores timestamps: a broker may replace
// them, and some clients set new ones for each attempt. known is false if a batch can't be decoded, as
// after compaction.
func Same(a, b []byte) (same, known bool) {
	one, known := fingerprintsOf(a)
	if !known {
		return false, false
	}
	other, known := fingerprintsOf(b)
	return known && slices.EqualFunc(one, other, func(x, y fingerprint) bool { return x.content == y.content }), known
}

// key returns the record key, or nil if it has none.
func (r *record) key() []byte {
	length, n := binary.Varint(r.content)
	if n <= 0 || length < 0 || length > int64(len(r.content)-n) {
		return nil
	}
	return r.content[n : n+int(length) : n+int(length)]
}

// ForSlot returns the records of a batch that a Fill verdict claims, with the stamp of the verdict's slot.
func ForSlot(b []byte, v stamp.Verdict) ([]byte, error) {
	decoded, err := Open(b)
	if err != nil {
		return nil, err
	}
	defer decoded.Release()
	some, err := decoded.Subset(func(at int) bool { return v.Claims[at].Copy != nil })
	if err != nil {
		return nil, err
	}
	wire.StampBatch(some, v.Copy.Slot.ProducerID, v.Copy.Slot.Epoch, v.Copy.Slot.First)
	return some, nil
}

// Subset returns a batch of the records for which keep is true, in the same
// codec, with no producer id. At least one must be kept.
func (b *Batch) Subset(keep func(i int) bool) ([]byte, error) {
	kept := b.indexes(keep)
	if len(kept) == 0 {
		return nil, errors.New("no record of the batch is kept")
	}
	return b.encode(kept, b.timestamp(kept[0]), codecOf(b.header.Attributes)) // the time of a record that is left out would look like a date; see dated.go
}

// codecBits are the bits of a batch's attributes that name its compression.
const codecBits = 7

func codecOf(attributes int16) kgo.CompressionCodecType {
	return kgo.CompressionCodecType(attributes & codecBits)
}

func (b *Batch) timestamp(i int) int64 { return b.header.BaseTimestamp + b.records[i].timestampDelta }

func (b *Batch) indexes(keep func(i int) bool) (kept []int) {
	for i := range b.records {
		if keep(i) {
			kept = append(kept, i)
		}
	}
	return kept
}

// encode returns a batch of some records, whose timestamps count from base.
func (b *Batch) encode(kept []int, base int64, codec kgo.CompressionCodecType) ([]byte, error) {
	size := 0
	for _, i := range kept {
		size += len(b.records[i].content) + maxRecordHead
	}
	raw := make([]byte, 0, size)
	var body []byte
	count := int32(0)
	for _, i := range kept {
		r := &b.records[i]
		body = append(body[:0], r.attributes)
		body = binary.AppendVarint(body, b.timestamp(i)-base)
		body = binary.AppendVarint(body, int64(count))
		raw = binary.AppendVarint(raw, int64(len(body)+len(r.content)))
		raw = append(append(raw, body...), r.content...)
		count++
	}
	if codec != kgo.CodecNone {
		var err error
		raw, err = compress(raw, codec)
		if err != nil {
			return nil, err
		}
	}
	batch := kmsg.RecordBatch{
		PartitionLeaderEpoch: b.header.LeaderEpoch, Magic: 2, Attributes: b.header.Attributes&^7 | int16(codec),
		LastOffsetDelta: count - 1, FirstTimestamp: base, MaxTimestamp: b.header.MaxTimestamp,
		NumRecords: count, Records: raw,
	}
	out := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(out[8:], uint32(len(out)-12))
	wire.StampBatch(out, -1, -1, -1)
	wire.SealBatch(out)
	return out, nil
}
