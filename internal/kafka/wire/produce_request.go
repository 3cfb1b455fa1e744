package wire

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// The Produce versions that carry record batches (KIP-98). Version 9 is the first flexible
// one (KIP-482). Version 13 identifies topics by id (KIP-516).
const (
	MinProduce = 3
	// ProduceByID is the first version that names topics by id (KIP-516).
	ProduceByID = 13
	MaxProduce  = 13

	produceFlexible = 9
	produceTopicIDs = 13
)

// Produce is a view of a Produce request. The zero value is ready for use. Peek can be
// called many times, and reuses the view's memory.
type Produce struct {
	Header          RequestHeader
	TransactionalID []byte // nil when null
	Acks            int16
	TimeoutMillis   int32
	Partitions      []ProducePartition // in the order of the request

	acksAt   int
	topicsAt int // the topics array's length
	end      int // the end of the topics array, where the request's tagged fields begin
	topics   []produceTopic

	byTopic, byPartition []int32 // sorted, for Find
	responseIndex        []int32 // see match
}

type produceTopic struct {
	name                     []byte
	id                       kafkaid.TopicID
	start, partitionsAt, end int   // where the topic, and its array of partitions, begin; where the topic ends
	first, n                 int   // the index of its first partition in Partitions, and their number
	rank                     int32 // the same for entries that name the same topic
}

// ProducePartition is one partition of a Produce request.
type ProducePartition struct {
	Topic      []byte          // its topic's name up to version 12, as a broker reads it
	TopicID    kafkaid.TopicID // its topic's id from version 13
	TopicIndex int             // which topic of the request
	Index      int32           // partition number
	Start, End int             // where the records are; both are equal if there are none
	Batch      BatchHeader
	Problem    BatchProblem

	start, end int // the whole partition entry
}

var (
	// ErrDuplicatePartition means that a request names one partition twice. Kafka's
	// clients never do this, and not all brokers treat it in the same way.
	ErrDuplicatePartition = errors.New("a partition is named twice")
	// ErrTooManyPartitions means that a request names far more topics or partitions than
	// an honest request of its size.
	ErrTooManyPartitions = errors.New("the request names far more topics and partitions than it has records for")
)

// An empty partition has six bytes in a request, but takes far more memory in a view. So
// the number of partitions is limited: to fewPartitions, plus one for every minPartitionBytes
// bytes of the request. The same limit holds for topics. Only hostile requests exceed it,
// since a partition with records has at least a batch header.
const (
	minPartitionBytes = 64
	fewPartitions     = 1024
	// keptPartitions limits the memory that a view keeps for the next request. A view
	// with more partitions is thrown away.
	keptPartitions = 4096
)

// Peek reads a Produce request of version 0 to 13. The view aliases the frame. If a
// partition's records are not one valid batch, its Problem says why. Before MinProduce, all
// records count as message sets. An error means that the request itself can't be read; the
// view must not be used then.
func (p *Produce) Peek(frame []byte) error {
	h, err := ParseRequestHeader(frame)
	if err != nil {
		return err
	}
	if h.Key != int16(kmsg.Produce) {
		return fmt.Errorf("api key %d is not Produce", h.Key)
	}
	if h.Version < 0 || h.Version > MaxProduce {
		return fmt.Errorf("version %d is not between 0 and %d", h.Version, MaxProduce)
	}
	p.Header = h
	p.reset()
	flexible := h.Version >= produceFlexible
	r := reader{b: frame, at: h.Len}
	p.TransactionalID = nil
	if h.Version >= MinProduce {
		p.TransactionalID = r.string(flexible)
	}
	p.acksAt = r.at
	p.Acks = r.int16()
	p.TimeoutMillis = r.int32()
	p.topicsAt = r.at
	for n := r.array(flexible); n > 0 && r.fault == nil; n-- {
		p.peekTopic(&r, flexible)
	}
	p.end = r.at
	if flexible {
		r.tags(noTag)
	}
	switch {
	case r.fault != nil:
		return r.fault
	case r.at != len(frame):
		return fmt.Errorf("%d bytes follow the request's end", len(frame)-r.at)
	}
	return p.sort()
}

// reset empties the view. The memory of a very large request isn't kept.
func (p *Produce) reset() {
	if len(p.Partitions)+len(p.topics) > keptPartitions {
		*p = Produce{Header: p.Header}
	}
	p.Partitions, p.topics = p.Partitions[:0], p.topics[:0]
}

func (p *Produce) peekTopic(r *reader, flexible bool) {
	t := produceTopic{start: r.at, first: len(p.Partitions)}
	named := true
	if p.Header.Version >= produceTopicIDs {
		copy(t.id[:], r.take(len(t.id)))
	} else {
		t.name, named = asKafkaReads(r.name(flexible))
	}
	t.partitionsAt = r.at
	maxEntries := fewPartitions + len(r.b)/minPartitionBytes
	for n := r.array(flexible); n > 0 && r.fault == nil; n-- {
		part := ProducePartition{Topic: t.name, TopicID: t.id, TopicIndex: len(p.topics), start: r.at}
		part.Index = r.int32()
		records := r.bytes(flexible)
		part.Start, part.End = r.at-len(records), r.at
		part.Batch, part.Problem = PeekBatch(records)
		if p.Header.Version < MinProduce {
			part.Batch, part.Problem = BatchHeader{}, BatchOldMagic
		}
		if !named || len(t.name) > MaxTopicName {
			part.Problem = BatchBadTopic
		}
		if flexible {
			r.tags(noTag)
		}
		part.end = r.at
		if len(p.Partitions) >= maxEntries {
			r.fail(ErrTooManyPartitions)
			return
		}
		p.Partitions = append(p.Partitions, part)
	}
	t.n = len(p.Partitions) - t.first
	if flexible {
		r.tags(noTag)
	}
	t.end = r.at
	if len(p.topics) >= maxEntries {
		r.fail(ErrTooManyPartitions)
		return
	}
	p.topics = append(p.topics, t)
}

// SetAcks changes acks in the frame that was peeked.
func (p *Produce) SetAcks(frame []byte, acks int16) {
	binary.BigEndian.PutUint16(frame[p.acksAt:], uint16(acks))
	p.Acks = acks
}

// SetTimeout changes the timeout in the frame that was peeked.
func (p *Produce) SetTimeout(frame []byte, millis int32) {
	binary.BigEndian.PutUint32(frame[p.acksAt+2:], uint32(millis))
	p.TimeoutMillis = millis
}

// Records returns the records field of partition i. frame is the one that was peeked.
func (p *Produce) Records(frame []byte, i int) []byte {
	return frame[p.Partitions[i].Start:p.Partitions[i].End]
}
