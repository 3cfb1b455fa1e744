package wire

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/oncegate/oncegate/dedup/sequence"
)

// BatchHeaderLen is the length of a record batch's header in bytes.
//
// A record batch of magic 2 (KIP-98), all integers big-endian:
//
//	at  0  baseOffset            int64
//	at  8  batchLength           int32   bytes that follow this field
//	at 12  partitionLeaderEpoch  int32
//	at 16  magic                 int8    2
//	at 17  crc                   uint32  CRC-32C of everything from attributes on
//	at 21  attributes            int16   0–2 compression, 3 timestamp type,
//	                                     4 transactional, 5 control, 6 delete horizon
//	at 23  lastOffsetDelta       int32   offset of the last record − baseOffset
//	at 27  baseTimestamp         int64   milliseconds
//	at 35  maxTimestamp          int64   milliseconds
//	at 43  producerId            int64   −1 for none
//	at 51  producerEpoch         int16   −1 for none
//	at 53  baseSequence          int32   −1 for none
//	at 57  recordCount           int32
//	at 61  records
const BatchHeaderLen = 61

const (
	batchMagicAt      = 16
	batchCRCAt        = 17
	batchAttributesAt = 21
	batchProducerAt   = 43
	batchLengthEnd    = 12 // batchLength counts from here
)

const (
	attributeLogAppendTime = 1 << 3
	attributeTransactional = 1 << 4
	attributeControl       = 1 << 5
	attributeDeleteHorizon = 1 << 6
)

// BatchHeader is the header of a record batch.
type BatchHeader struct {
	BaseOffset      int64
	Length          int32 // of the batch in bytes, less 12
	LeaderEpoch     int32
	Magic           int8
	CRC             uint32
	Attributes      int16
	LastOffsetDelta int32
	BaseTimestamp   int64 // milliseconds
	MaxTimestamp    int64 // milliseconds
	ProducerID      int64 // −1 for none
	ProducerEpoch   int16
	BaseSequence    int32
	RecordCount     int32
}

// LastSequence returns the sequence of the batch's last record. After 2147483647 comes 0.
// The record count can't be used here, since compaction lowers it.
func (h *BatchHeader) LastSequence() int32 {
	return sequence.Add(h.BaseSequence, h.LastOffsetDelta)
}

// LogAppendTime reports whether the broker has set the batch's timestamps.
func (h *BatchHeader) LogAppendTime() bool { return h.Attributes&attributeLogAppendTime != 0 }

// Transactional reports whether the batch is part of a transaction.
func (h *BatchHeader) Transactional() bool { return h.Attributes&attributeTransactional != 0 }

// HasDeleteHorizon reports whether compaction has replaced the base timestamp by the time at which the tombstones go (KIP-534).
func (h *BatchHeader) HasDeleteHorizon() bool { return h.Attributes&attributeDeleteHorizon != 0 }

// Control reports whether the batch is a transaction marker.
func (h *BatchHeader) Control() bool { return h.Attributes&attributeControl != 0 }

// BatchProblem is the reason why a records field is not one valid batch.
type BatchProblem uint8

const (
	BatchOK        BatchProblem = iota
	BatchEmpty                  // null or empty
	BatchTruncated              // shorter than a header, or than its own length
	BatchOldMagic               // a message set of magic 0 or 1
	BatchBadMagic               // a magic that does not exist
	BatchMany                   // more bytes than one batch: two or more batches
	BatchBadCount               // a record count that is not the last offset delta + 1
	BatchBadTopic               // the name of its topic is too long or not UTF-8, so there is no such topic
)

func (p BatchProblem) String() string {
	switch p {
	case BatchOK:
		return "sound"
	case BatchEmpty:
		return "no batch"
	case BatchTruncated:
		return "a truncated batch"
	case BatchOldMagic:
		return "a message set of magic 0 or 1"
	case BatchBadMagic:
		return "a batch of unknown magic"
	case BatchMany:
		return "more than one batch"
	case BatchBadCount:
		return "a batch with an impossible record count"
	case BatchBadTopic:
		return "for a topic whose name is too long or not UTF-8"
	}
	return "unknown"
}

// PeekBatch reads the header of the one batch that a records field should hold. It doesn't
// check the CRC; the broker does.
func PeekBatch(b []byte) (BatchHeader, BatchProblem) {
	switch {
	case len(b) == 0:
		return BatchHeader{}, BatchEmpty
	case len(b) <= batchMagicAt:
		return BatchHeader{}, BatchTruncated
	case b[batchMagicAt] < 2:
		return BatchHeader{}, BatchOldMagic
	case b[batchMagicAt] > 2:
		return BatchHeader{}, BatchBadMagic
	case len(b) < BatchHeaderLen:
		return BatchHeader{}, BatchTruncated
	}
	_ = b[BatchHeaderLen-1]
	h := BatchHeader{
		BaseOffset:      int64(binary.BigEndian.Uint64(b[0:])),
		Length:          int32(binary.BigEndian.Uint32(b[8:])),
		LeaderEpoch:     int32(binary.BigEndian.Uint32(b[12:])),
		Magic:           int8(b[batchMagicAt]),
		CRC:             binary.BigEndian.Uint32(b[batchCRCAt:]),
		Attributes:      int16(binary.BigEndian.Uint16(b[batchAttributesAt:])),
		LastOffsetDelta: int32(binary.BigEndian.Uint32(b[23:])),
		BaseTimestamp:   int64(binary.BigEndian.Uint64(b[27:])),
		MaxTimestamp:    int64(binary.BigEndian.Uint64(b[35:])),
		ProducerID:      int64(binary.BigEndian.Uint64(b[batchProducerAt:])),
		ProducerEpoch:   int16(binary.BigEndian.Uint16(b[51:])),
		BaseSequence:    int32(binary.BigEndian.Uint32(b[53:])),
		RecordCount:     int32(binary.BigEndian.Uint32(b[57:])),
	}
	size := int64(batchLengthEnd) + int64(h.Length)
	switch {
	case h.Length < BatchHeaderLen-batchLengthEnd || size > int64(len(b)):
		return h, BatchTruncated
	case size < int64(len(b)):
		return h, BatchMany
	case h.LastOffsetDelta < 0 || int64(h.RecordCount) != int64(h.LastOffsetDelta)+1:
		return h, BatchBadCount
	}
	return h, BatchOK
}

// CutBatch splits off the first batch of a Fetch response, or the first message of magic 0 or 1. ok is
// false if it is incomplete, as the last one of a response may be. Both results are parts of raw.
func CutBatch(raw []byte) (batch, rest []byte, ok bool) {
	if len(raw) <= batchMagicAt {
		return nil, nil, false
	}
	size := batchLengthEnd + int64(int32(binary.BigEndian.Uint32(raw[8:])))
	if size <= batchMagicAt || size > int64(len(raw)) {
		return nil, nil, false
	}
	return raw[:size], raw[size:], true
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// SumBatch returns the CRC-32C that the batch should have.
func SumBatch(b []byte) uint32 { return crc32.Checksum(b[batchAttributesAt:], castagnoli) }

// SealBatch writes the right CRC-32C into the batch.
func SealBatch(b []byte) { binary.BigEndian.PutUint32(b[batchCRCAt:], SumBatch(b)) }

// StampBatch writes producer id, epoch and base sequence into a batch in place, and
// adjusts its CRC. b must be one valid batch (BatchOK). A CRC that was wrong stays wrong,
// so that the broker still finds out that the batch was damaged on its way.
func StampBatch(b []byte, producerID int64, epoch int16, baseSequence int32) {
	stamp := b[batchProducerAt : batchProducerAt+stampLen]
	// The difference is first written to the stamp's place in the batch. That saves an
	// allocation.
	put := func(id uint64, epoch uint16, first uint32) {
		binary.BigEndian.PutUint64(stamp, id)
		binary.BigEndian.PutUint16(stamp[8:], epoch)
		binary.BigEndian.PutUint32(stamp[10:], first)
	}
	put(
		binary.BigEndian.Uint64(stamp)^uint64(producerID),
		binary.BigEndian.Uint16(stamp[8:])^uint16(epoch),
		binary.BigEndian.Uint32(stamp[10:])^uint32(baseSequence),
	)
	change := sumOfChange(stamp, len(b)-batchProducerAt-stampLen)
	put(uint64(producerID), uint16(epoch), uint32(baseSequence))
	binary.BigEndian.PutUint32(b[batchCRCAt:], binary.BigEndian.Uint32(b[batchCRCAt:])^change)
}

// stampLen is the length of producer id, epoch and base sequence.
const stampLen = 8 + 2 + 4
