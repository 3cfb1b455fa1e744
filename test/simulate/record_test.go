package simulate

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// In plans, logs and traces, a record is a text: its content. It is "value" or, if there is a record
// key, "key=value". "key=" is a tombstone. "id#" in front of that stands for the header idHeader, and
// "again#" for the header that marks a new delivery.
const (
	idHeader    = "id"
	againHeader = "oncegate-again"
	padHeader   = "pad"     // makes a record larger, and is no part of its content
	invalid     = "invalid" // brokers refuse a batch for good if a content ends with this
)

// recordOf returns the record with this content.
func recordOf(content string) (r kmsg.Record) {
	parts := strings.Split(content, "#")
	for _, value := range parts[:len(parts)-1] {
		name := idHeader
		if value == "again" {
			name = againHeader
		}
		r.Headers = append(r.Headers, kmsg.Header{Key: name, Value: []byte(value)})
	}
	content = parts[len(parts)-1]
	if key, rest, has := strings.Cut(content, "="); has {
		r.Key, content = []byte(key), rest
	}
	if content != "" {
		r.Value = []byte(content)
	}
	return r
}

// contentOf is the reverse of recordOf.
func contentOf(r *kmsg.Record) string {
	content := string(r.Value)
	if r.Key != nil {
		content = string(r.Key) + "=" + content
	}
	for _, h := range slices.Backward(r.Headers) {
		if h.Key != padHeader && h.Key != wrongHeader {
			content = string(h.Value) + "#" + content
		}
	}
	return content
}

// padding returns a header of this size that can't be compressed. It is the same for equal contents.
func padding(content string, size int) kmsg.Header {
	value := make([]byte, size)
	rand.NewChaCha8(sha256.Sum256([]byte(content))).Read(value)
	return kmsg.Header{Key: padHeader, Value: value}
}

// isInvalid reports whether brokers refuse a record for good.
func isInvalid(content string) bool { return strings.HasSuffix(content, invalid) }

// encodeBatch returns a batch with the header's fields and with these records.
func encodeBatch(batch kmsg.RecordBatch, contents []string) []byte {
	var all []kmsg.Record
	for i, content := range contents {
		r := recordOf(content)
		r.OffsetDelta = int32(i)
		all = append(all, r)
	}
	batch.LastOffsetDelta = int32(len(contents) - 1)
	return encodeRecords(batch, all)
}

// These bits of a batch's attributes name its codec.
const (
	codecBits = 7
	lz4Codec  = 3
)

var (
	lz4, _       = kgo.DefaultCompressor(kgo.Lz4Compression())
	decompressor = kgo.DefaultDecompressor()
)

// encodeRecords returns a batch with the header's fields and with these records. It is compressed with
// lz4 if the header names a codec, unless it is empty.
func encodeRecords(batch kmsg.RecordBatch, all []kmsg.Record) []byte {
	batch.Magic, batch.NumRecords, batch.Records = 2, int32(len(all)), nil
	for _, r := range all {
		r.Length = 0
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		batch.Records = r.AppendTo(batch.Records)
	}
	compressed := batch.Attributes&codecBits != 0 && len(all) > 0
	batch.Attributes &^= codecBits
	if compressed {
		batch.Records, _ = lz4.Compress(new(bytes.Buffer), batch.Records)
		batch.Attributes |= lz4Codec
	}
	batch.Length = int32(len(batch.AppendTo(nil)) - 12)
	out := batch.AppendTo(nil)
	wire.SealBatch(out)
	return out
}

// decodeRecords returns the header and the records of a valid batch.
func decodeRecords(b []byte) (batch kmsg.RecordBatch, all []kmsg.Record) {
	if err := batch.ReadFrom(b); err != nil {
		panic("a batch can't be decoded: " + err.Error())
	}
	raw, err := decompressor.Decompress(batch.Records, kgo.CompressionCodecType(batch.Attributes&codecBits))
	if err != nil {
		panic("a batch can't be decompressed: " + err.Error())
	}
	for range batch.NumRecords {
		length, n := binary.Varint(raw)
		var r kmsg.Record
		if n <= 0 || r.ReadFrom(raw[:n+int(length)]) != nil {
			panic("a record of a model client can't be decoded")
		}
		all = append(all, r)
		raw = raw[n+int(length):]
	}
	return batch, all
}
