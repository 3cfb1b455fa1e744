package simulate

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// In plans, logs and traces, a record is a text: its content. It is "value" or, if there is a record
// key, "key=value". "key=" is a tombstone. "id#" in front of that stands for the header idHeader, and
// "again#" for the header that marks a new delivery.
const (
	idHeader    = "id"
	againHeader = "oncegate-again"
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
		content = string(h.Value) + "#" + content
	}
	return content
}

// isInvalid reports whether brokers refuse a record for good.
func isInvalid(content string) bool { return strings.HasSuffix(content, invalid) }

// encodeBatch returns a batch with the header's fields and with these records.
func encodeBatch(batch kmsg.RecordBatch, contents []string) []byte {
	batch.Magic, batch.NumRecords, batch.LastOffsetDelta, batch.Records = 2, int32(len(contents)), int32(len(contents)-1), nil
	for i, content := range contents {
		r := recordOf(content)
		r.OffsetDelta = int32(i)
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		batch.Records = r.AppendTo(batch.Records)
	}
	batch.Length = int32(len(batch.AppendTo(nil)) - 12)
	out := batch.AppendTo(nil)
	wire.SealBatch(out)
	return out
}
