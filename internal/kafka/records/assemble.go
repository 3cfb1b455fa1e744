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
		content := appendNullable(appendNullable(nil, r.Key), r.Value)
		content = binary.AppendVarint(content, int64(len(r.Headers)))
		for _, h := range r.Headers {
			content = appendNullable(appendNullable(content, h.Name), h.Value)
		}
		b.records[i].setContent(content)
		b.records[i].timestampDelta = r.Timestamp
	}
	return b
}

// appendNullable appends what fieldAt reads.
func appendNullable(to, field []byte) []byte {
	if field == nil {
		return binary.AppendVarint(to, -1)
	}
	return append(binary.AppendVarint(to, int64(len(field))), field...)
}
