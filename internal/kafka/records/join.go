package records

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// maxJoined limits the decompressed records of a joined batch, in bytes. Clients keep their batches within 1 MiB by
// default, and some consumers can't decompress more, such as kafka-python 2.0.2 with a broker's zstd.
const maxJoined = 1_000_000

// maxJoinedBatch limits a joined batch, in bytes, so that its request stays below 1,000,000. It can be larger than its
// parts together, if their client compresses better.
const maxJoinedBatch = 995_000

// Join returns one batch with the records of several, which must be BatchOK. Each record keeps its
// timestamp. The result has the stamp of the first batch. It has the codec of the first compressed batch,
// since some clients compress only what gets smaller. It is built in room, if it fits.
//
// Join returns nil if the result would be too large, or if a broker might refuse the framing of one of the batches. Joining would
// hide that fault. fewer then says how many to try next; one batch needs no joining.
func Join(room []byte, batches [][]byte) (joined []byte, fewer int) {
	return join(room, batches, maxJoined)
}

// JoinAgain is Join for batches that were sent as one before. A broker knows the copy only if it has the same records. So
// JoinAgain allows the size that earlier releases have joined, whose batches may be in the journal.
func JoinAgain(room []byte, batches [][]byte) (joined []byte, fewer int) {
	return join(room, batches, mediumBytes)
}

func join(room []byte, batches [][]byte, limit int) (_ []byte, fewer int) {
	first, _ := wire.PeekBatch(batches[0])
	joined := kmsg.RecordBatch{
		PartitionLeaderEpoch: first.LeaderEpoch, Magic: 2, Attributes: first.Attributes, FirstTimestamp: first.BaseTimestamp, MaxTimestamp: first.MaxTimestamp,
		ProducerID: first.ProducerID, ProducerEpoch: first.ProducerEpoch, FirstSequence: first.BaseSequence,
	}
	out := append(room[:0], make([]byte, wire.BatchHeaderLen)...)
	for n, b := range batches {
		h, _ := wire.PeekBatch(b)
		if wire.SumBatch(b) != h.CRC || h.BaseOffset != 0 {
			return nil, max(1, n)
		}
		out = appendMoved(out, &h, b[wire.BatchHeaderLen:], h.BaseTimestamp-first.BaseTimestamp, joined.NumRecords, limit)
		if out == nil {
			return nil, max(1, n)
		}
		if joined.Attributes&codecBits == 0 {
			joined.Attributes |= h.Attributes & codecBits
		}
		joined.NumRecords += h.RecordCount
		joined.MaxTimestamp = max(joined.MaxTimestamp, h.MaxTimestamp)
	}
	if codec := codecOf(joined.Attributes); codec != 0 {
		packed, err := compress(out[wire.BatchHeaderLen:], codec)
		if err != nil {
			return nil, 1
		}
		out = append(out[:wire.BatchHeaderLen], packed...)
	}
	if len(out) > maxJoinedBatch {
		return nil, (len(batches) + 1) / 2
	}
	joined.LastOffsetDelta, joined.Length = joined.NumRecords-1, int32(len(out)-12)
	joined.AppendTo(out[:0])
	wire.SealBatch(out)
	return out, 0
}

// appendMoved appends the records of a batch, with their timestamps and offsets counted from an earlier base. It
// returns nil if they are damaged, or if out would have more than limit bytes.
func appendMoved(out []byte, h *wire.BatchHeader, raw []byte, time int64, offset int32, limit int) []byte {
	if codec := codecOf(h.Attributes); codec != 0 {
		inflating <- struct{}{}
		defer func() { <-inflating }()
		var err error
		raw, err = inflateUpTo(nil, raw, codec, limit-len(out))
		if err != nil {
			return nil
		}
	}
	if len(out)+len(raw) > limit {
		return nil
	}
	var head [1 + 2*binary.MaxVarintLen64]byte
	for i := range int64(h.RecordCount) {
		length, n := varint(raw)
		if n <= 0 || length < minRecord-1 || length > int64(len(raw)-n) {
			return nil
		}
		r := raw[n : n+int(length)]
		raw = raw[n+int(length):]
		delta, n := varint(r[1:])
		if n <= 0 {
			return nil
		}
		index, m := varint(r[1+n:])
		if m <= 0 || index != i {
			return nil
		}
		moved := append(head[:0], r[0]) // the attributes
		moved = binary.AppendVarint(moved, delta+time)
		moved = binary.AppendVarint(moved, int64(offset)+i)
		content := r[1+n+m:]
		out = binary.AppendVarint(out, int64(len(moved)+len(content)))
		out = append(out, moved...)
		out = append(out, content...)
	}
	if len(raw) > 0 || len(out) > limit { // offsets and timestamps may take more bytes than before
		return nil
	}
	return out
}
