package records

import (
	"encoding/binary"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Assemble builds a batch from decoded records, so that their ids can be read. The batch has no producer id.
func Assemble(all []identity.Record) *Batch {
	b := &Batch{header: wire.BatchHeader{ProducerID: -1}, records: make([]record, len(all))}
	for i, r := range all {
		b.records[i].setContent(encodeContent(&r))
		b.records[i].timestampDelta = r.Timestamp
	}
	return b
}

// encodeContent returns a record's key, value and headers, as they lie in a batch.
func encodeContent(r *identity.Record) []byte {
	content := appendNullable(appendNullable(nil, r.Key), r.Value)
	content = binary.AppendVarint(content, int64(len(r.Headers)))
	for _, h := range r.Headers {
		content = binary.AppendVarint(content, int64(len(h.Name))) // a name can be empty, but not null
		content = append(content, h.Name...)
		content = appendNullable(content, h.Value)
	}
	return content
}

// appendNullable appends what fieldAt reads.
func appendNullable(to, field []byte) []byte {
	if field == nil {
		return binary.AppendVarint(to, -1)
	}
	return append(binary.AppendVarint(to, int64(len(field))), field...)
}
