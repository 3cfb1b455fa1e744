// Package batches builds Kafka record batches for tests. It uses none of Oncegate's own code.
package batches

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Plain returns the header of a batch without a producer id.
func Plain() kmsg.RecordBatch {
	return kmsg.RecordBatch{ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
}

// Of returns a batch with this header and these records, not compressed.
func Of(header kmsg.RecordBatch, records ...kmsg.Record) []byte {
	return Encode(header, len(records), Records(records...))
}

// Records returns the bytes of the records. It sets their lengths, and numbers them from 0.
func Records(records ...kmsg.Record) (all []byte) {
	for i, r := range records {
		r.Length, r.OffsetDelta = 0, int32(i)
		body := r.AppendTo(nil)[1:] // the length 0 takes one byte
		all = append(binary.AppendVarint(all, int64(len(body))), body...)
	}
	return all
}

// Encode returns a batch that claims to hold count records. body is their bytes: compressed, if
// the header says so. Encode sets the magic byte, the counts, the length and the checksum.
func Encode(header kmsg.RecordBatch, count int, body []byte) []byte {
	const lengthAt, lengthFrom, sumAt, sumFrom = 8, 12, 17, 21
	header.Magic, header.NumRecords, header.LastOffsetDelta, header.Records = 2, int32(count), int32(count-1), body
	b := header.AppendTo(nil)
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-lengthFrom))
	binary.BigEndian.PutUint32(b[sumAt:], crc32.Checksum(b[sumFrom:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}
