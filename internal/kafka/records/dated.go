package records

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// A log does not say when a record was stored, and its timestamp may have been in the future then, or far in the past. So
// Oncegate dates such a batch.
//
// A record's timestamp is the batch's base timestamp plus the record's delta. Producers take a record's own time for the base,
// but any other does as well. A dated batch has the time of its write there, and that is the time of none of its records.
// Consumers get the same records with the same timestamps. A broker that has to compress the batch anew drops the date.

// topicCodecs has the values of compression.type, other than producer.
var topicCodecs = map[string]kgo.CompressionCodecType{
	"uncompressed": kgo.CodecNone, "gzip": kgo.CodecGzip, "snappy": kgo.CodecSnappy, "lz4": kgo.CodecLz4, "zstd": kgo.CodecZstd,
}

// Dated returns the batch with a date, and without a producer id. It has the codec of the topic's compression.type, if that names one.
func (b *Batch) Dated(now int64, compression string) ([]byte, error) {
	codec, isNamed := topicCodecs[compression]
	if !isNamed {
		codec = codecOf(b.header.Attributes)
	}
	taken := make(map[int64]bool)
	for i := range b.records {
		taken[b.timestamp(i)] = true
	}
	for taken[now] {
		now--
	}
	return b.encode(b.indexes(func(int) bool { return true }), now, codec)
}

// Date returns the time at which a dated batch was written.
func (b *Batch) Date() (at int64, isDated bool) {
	isAtBase := func(r record) bool { return r.timestampDelta == 0 }
	return b.header.BaseTimestamp, b.header.BaseTimestamp > 0 && !b.header.HasDeleteHorizon() && !slices.ContainsFunc(b.records, isAtBase)
}

// SearchTime returns a timestamp from which Kafka's search by time reaches a batch. That is its base timestamp, unless it is a
// date later than all records: Kafka indexes only the records' own timestamps.
func SearchTime(raw []byte) int64 {
	h, _ := wire.PeekBatch(raw)
	if h.BaseTimestamp <= h.MaxTimestamp {
		return h.BaseTimestamp
	}
	b, err := Open(raw) // older versions of sarama leave MaxTimestamp at −1, so only the records tell
	if err != nil {
		return h.MaxTimestamp
	}
	defer b.Release()
	oldest, _ := b.Times()
	return oldest
}
