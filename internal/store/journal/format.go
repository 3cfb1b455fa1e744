package journal

import (
	"hash/crc32"
	"sync/atomic"
	"unsafe"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// version is the version of the file's format. All numbers have the byte order of the machine,
// since the file is of use only until the machine stops. All checksums are CRC-32C.
//
// The file begins with a header of 4096 bytes:
//
//	 0  magic       uint64, "oncegate"; 0 while the file is being made
//	 8  version     uint64
//	16  maxNotes   uint64, how many notes the file can hold
//	24  used        uint64, how many of them may be in use, from the first one on
//	32  seed        uint64, the secret for digests
//	40  boot        uint32, the checksum of the id of the machine's start (see bootID)
//
// Then come the notes, 376 bytes each:
//
//	  0  state       uint32, see below
//	  4  sum         uint32, the checksum of the bytes from 24 on; see Dependent and ReadOnly
//	  8  offset      int64, where the batch is in the log; −1 if that is not known
//	 16  stored      int64, offset XOR magic if the batch is stored; otherwise anything else
//	 24  order       uint64; later notes have higher numbers
//	 32  data        uint64, where in the file the note's data is
//	 40  length      uint64, the bytes of its data
//	 48  digestsSum  uint32, the checksum of the digests
//	 52  position    uint32, see Position; releases before 0.5.0 write 0, and ignore it
//	 56  at          int64, when the batch came or was missed, in milliseconds since 1970
//	 64  producerID  int64
//	 72  epoch       int16; 2 unused bytes follow
//	 76  first       int32, the sequence of the first record
//	 80  partition   int32
//	 84  client      16 bytes, a digest that names the client
//	100  topicID     16 bytes, 0 if unknown
//	116  topic       252 bytes, the name, filled up with zeros
//	368  cluster     uint64, a digest of the cluster's id if topicID is 0; 0 if unknown
//
// The rest of the file holds the data. For a batch in flight, that is the batch as it is sent to
// the broker, with Kafka's own checksum. For a batch whose client has missed the success, it is 24
// bytes for each record: the digest of its content, the digest of its record key, and its timestamp. Then
// follows a byte for each record, which is the state of its receipt; see Receipt.
//
// A process may be killed between any two writes. So the state is written last when a note is made,
// and first when it is removed. A note that replaces another one gets the same order number. If a kill
// leaves both, they describe the same batch, and only one is used.
const version = 5

// The states of a note. They differ in many bits, so that damage doesn't turn one into another.
const (
	stateFree   uint32 = 0
	stateSend   uint32 = 0x646e6573 // in flight; the next process sends it again
	stateWait   uint32 = 0x74696177 // in flight; only the client may send it again
	stateMissed uint32 = 0x7373696d // the client has missed the success
	statePartly uint32 = 0x74726170 // the same, and only some of the records may be in the slot
)

const (
	magic       = 0x6574616765636e6f
	headerBytes = 4096
	noteBytes   = int(unsafe.Sizeof(note{}))
	digestBytes = 24
)

type header struct {
	magic                         atomic.Uint64
	version, maxNotes, used, seed uint64
	boot                          uint32
}

type note struct {
	state          atomic.Uint32
	sum            uint32
	offset, stored atomic.Int64
	fixed
}

// fixed is the part of a note that does not change.
type fixed struct {
	order, data, length uint64
	digestsSum          uint32
	Position            Position
	Batch
}

// Batch identifies the stamped batch of a note.
type Batch struct {
	At        int64
	Slot      stamp.Slot
	Partition int32
	Client    [16]byte
	TopicID   kafkaid.TopicID
	Topic     [252]byte
	Cluster   uint64
}

// Position says where a batch lies in the chain of its producer id. Such batches have consecutive sequence
// numbers, so they can only be stored in their order.
type Position uint32

// Alone is the position of a batch that is the only one in flight under its producer id.
const Alone Position = 0

// InChain returns the position of a batch that was joined with others, after so many of their records. That is 0 for
// the first, and for one that was not joined.
func InChain(before int32) Position { return Position(before) + 1 }

// Dependent is added to the position of a batch that was joined, or sent behind others in flight. Releases before 0.5.0
// would take its refusal for proof that its slot is filled, and its retries would fail for ever. So such a note has
// another checksum, and they don't use the file.
const Dependent Position = 1 << 31

// ReadOnly is added to the position of a batch whose slot may only be read, since ids are pending in it. Releases up to
// 0.5.0 would write into the slot, so such a note has another checksum, too.
const ReadOnly Position = 1 << 30

const flags = Dependent | ReadOnly

// Before is the reverse of InChain. It returns 0 for Alone.
func (p Position) Before() int32 { return int32(max(p&^flags, 1) - 1) }

func noteAt(i uint64) int { return headerBytes + int(i)*noteBytes }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

func (f *fixed) checksum() uint32 {
	return checksum(unsafe.Slice((*byte)(unsafe.Pointer(f)), unsafe.Sizeof(*f))) ^ uint32(f.Position&flags)
}
