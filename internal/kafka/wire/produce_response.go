package wire

import (
	"fmt"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// ProduceResponse is a view of a Produce response. The zero value is ready for use. Peek
// reuses the view's memory.
type ProduceResponse struct {
	CorrelationID  int32
	ThrottleMillis int32
	Partitions     []ProduceResponsePartition // in the order of the response
	// NodeEndpoints reports whether the response carries broker addresses (version 10 and
	// later, tag 0, KIP-951).
	NodeEndpoints bool

	topics   []produceResponseTopic
	topicsAt int // the end of the response header
	tail     int // the end of the topics, where throttle time and tagged fields begin
}

type produceResponseTopic struct {
	tags []byte // its section of tagged fields; nil before version 9
}

// ProduceResponsePartition is the broker's response for one partition.
type ProduceResponsePartition struct {
	Topic          []byte          // up to version 12
	TopicID        kafkaid.TopicID // from version 13
	TopicIndex     int             // which topic of the response
	Index          int32           // partition number
	ErrorCode      int16
	BaseOffset     int64
	LogAppendTime  int64 // milliseconds, −1 on topics with CreateTime, and before version 2
	LogStartOffset int64 // from version 5, −1 before
	BlamesRecords  bool  // it has record errors (version 8 and later, KIP-467)
	Tagged         bool  // it has tagged fields

	start, end int // the whole partition entry
}

// Peek reads the response to a Produce request of this version, 0 to 13. The view aliases
// the frame. After an error it must not be used.
func (p *ProduceResponse) Peek(version int16, frame []byte) error {
	if version < 0 || version > MaxProduce {
		return fmt.Errorf("version %d is not between 0 and %d", version, MaxProduce)
	}
	flexible := version >= produceFlexible
	r := reader{b: frame}
	p.reset()
	p.CorrelationID = r.int32()
	if flexible {
		r.tags(noTag)
	}
	p.topicsAt = r.at
	for n := r.count(flexible); n > 0 && r.fault == nil; n-- {
		p.peekTopic(&r, version)
	}
	p.tail = r.at
	p.ThrottleMillis = 0
	if version >= 1 {
		p.ThrottleMillis = r.int32()
	}
	p.NodeEndpoints = false
	if flexible {
		p.NodeEndpoints = r.tags(nodeEndpointsTag) != nil && CarriesAddresses(0, version)
	}
	if r.fault != nil {
		return r.fault
	}
	if r.at != len(frame) {
		return fmt.Errorf("%d bytes follow the response's end", len(frame)-r.at)
	}
	return nil
}

const nodeEndpointsTag = 0

// reset empties the view. The memory of a very large response isn't kept.
func (p *ProduceResponse) reset() {
	if len(p.Partitions)+len(p.topics) > keptPartitions {
		*p = ProduceResponse{}
	}
	p.Partitions, p.topics = p.Partitions[:0], p.topics[:0]
}

func (p *ProduceResponse) peekTopic(r *reader, version int16) {
	flexible := version >= produceFlexible
	var name []byte
	var id kafkaid.TopicID
	if version >= produceTopicIDs {
		copy(id[:], r.take(len(id)))
	} else {
		name, _ = asKafkaReads(r.name(flexible))
	}
	for n := r.count(flexible); n > 0 && r.fault == nil; n-- {
		part := ProduceResponsePartition{Topic: name, TopicID: id, TopicIndex: len(p.topics), LogAppendTime: -1, LogStartOffset: -1, start: r.at}
		part.Index = r.int32()
		part.ErrorCode = r.int16()
		part.BaseOffset = r.int64()
		if version >= 2 {
			part.LogAppendTime = r.int64()
		}
		if version >= 5 {
			part.LogStartOffset = r.int64()
		}
		if version >= 8 {
			for e := r.count(flexible); e > 0 && r.fault == nil; e-- { // record errors
				part.BlamesRecords = true
				r.int32()
				r.string(flexible)
				if flexible {
					r.tags(noTag)
				}
			}
			r.string(flexible) // error message
		}
		if flexible {
			at := r.at
			r.tags(noTag) // among them the current leader
			part.Tagged = r.at > at+1
		}
		part.end = r.at
		p.Partitions = append(p.Partitions, part)
	}
	var t produceResponseTopic
	if flexible {
		start := r.at
		r.tags(noTag)
		t.tags = r.b[start:r.at:r.at]
	}
	p.topics = append(p.topics, t)
}
