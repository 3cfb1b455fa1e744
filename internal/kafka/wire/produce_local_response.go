package wire

import (
	"encoding/binary"
)

// PartitionResponse is a response for one partition that Oncegate makes itself.
type PartitionResponse struct {
	ErrorCode      int16
	BaseOffset     int64
	LogAppendTime  int64    // milliseconds, −1 on topics with CreateTime; sent from version 2
	LogStartOffset int64    // −1 if unknown; sent from version 5
	Details        *Details // nil for none
}

// LacksReplicas reports whether the error says that too few replicas are in sync.
func (a *PartitionResponse) LacksReplicas() bool {
	return a.ErrorCode == NotEnoughReplicas || a.ErrorCode == NotEnoughReplicasAfterAppend
}

// NamesLeader reports whether the error names the partition's next leader (KIP-951).
func (a *PartitionResponse) NamesLeader() bool {
	return a.ErrorCode == NotLeaderOrFollower && a.Details != nil && a.Details.Brokers != nil
}

// unanswered is used for a partition that the broker has not answered. Nobody knows whether its batch is
// stored, and REQUEST_TIMED_OUT means exactly that: a broker sends it if it has appended a batch but
// doesn't know whether the replicas have it. After it, every client sends the same batch again.
var unanswered = PartitionResponse{ErrorCode: RequestTimedOut, BaseOffset: -1, LogAppendTime: -1, LogStartOffset: -1}

// AppendResponse appends a whole response to the peeked request, its header included. The
// partitions are in the order of the request.
func (p *Produce) AppendResponse(dst []byte, responseOf func(i int) PartitionResponse) []byte {
	flexible := p.Header.Version >= produceFlexible
	start := len(dst)
	var details map[int]*Details
	dst = binary.BigEndian.AppendUint32(dst, uint32(p.Header.CorrelationID))
	dst = appendNoTags(dst, flexible)
	dst = appendCount(dst, len(p.topics), flexible)
	for t := range p.topics {
		topic := &p.topics[t]
		dst = p.appendTopicHead(dst, topic)
		for i := topic.first; i < topic.first+topic.n; i++ {
			a := responseOf(i)
			dst = p.appendPartition(dst, i, a)
			details = a.collect(details, i)
		}
		dst = appendNoTags(dst, flexible)
	}
	if p.Header.Version >= 1 {
		dst = binary.BigEndian.AppendUint32(dst, 0) // throttle time
	}
	return p.addDetails(appendNoTags(dst, flexible), start, details)
}

// AppendMerged appends a response to the peeked request. It combines the upstream's
// response to a part of the request with Oncegate's own responses. r is the view of the
// upstream's response, and frame is its frame. r must have been peeked with the version of
// the request.
//
// Every partition of the request gets one response, in the order of the request. Oncegate's
// response takes precedence over the upstream's. A partition without any response gets
// REQUEST_TIMED_OUT, never a success. The upstream's responses for other partitions are left
// out. Its responses, throttle time and tagged fields are copied byte for byte.
func (p *Produce) AppendMerged(dst []byte, r *ProduceResponse, frame []byte, own func(i int) (PartitionResponse, bool)) []byte {
	p.match(r)
	flexible := p.Header.Version >= produceFlexible
	start := len(dst)
	var details map[int]*Details
	dst = binary.BigEndian.AppendUint32(dst, uint32(p.Header.CorrelationID))
	dst = append(dst, frame[4:r.topicsAt]...) // the header's tagged fields
	dst = appendCount(dst, len(p.topics), flexible)
	for t := range p.topics {
		topic := &p.topics[t]
		dst = p.appendTopicHead(dst, topic)
		var tags []byte
		for i := topic.first; i < topic.first+topic.n; i++ {
			var resp *ProduceResponsePartition
			if j := p.responseIndex[i]; j >= 0 {
				resp = &r.Partitions[j]
				tags = r.topics[resp.TopicIndex].tags
			}
			a, ok := own(i)
			switch {
			case ok:
				dst = p.appendPartition(dst, i, a)
				details = a.collect(details, i)
			case resp != nil:
				dst = append(dst, frame[resp.start:resp.end]...)
			default:
				dst = p.appendPartition(dst, i, unanswered)
			}
		}
		if tags != nil {
			dst = append(dst, tags...)
		} else {
			dst = appendNoTags(dst, flexible)
		}
	}
	return p.addDetails(append(dst, frame[r.tail:]...), start, details)
}

// match sets responseIndex. For each partition of the request, it holds the index of the response
// in r, or −1.
func (p *Produce) match(r *ProduceResponse) {
	p.responseIndex = p.responseIndex[:0]
	for range p.Partitions {
		p.responseIndex = append(p.responseIndex, -1)
	}
	for j := range r.Partitions {
		resp := &r.Partitions[j]
		if i := p.Find(resp.Topic, resp.TopicID, resp.Index); i >= 0 && p.responseIndex[i] < 0 {
			p.responseIndex[i] = int32(j)
		}
	}
}

// appendTopicHead appends the fields before a topic's partitions.
func (p *Produce) appendTopicHead(dst []byte, t *produceTopic) []byte {
	flexible := p.Header.Version >= produceFlexible
	if p.Header.Version >= produceTopicIDs {
		dst = append(dst, t.id[:]...)
	} else {
		dst = appendString(dst, t.name, flexible)
	}
	return appendCount(dst, t.n, flexible)
}

func (p *Produce) appendPartition(dst []byte, i int, a PartitionResponse) []byte {
	version := p.Header.Version
	flexible := version >= produceFlexible
	dst = binary.BigEndian.AppendUint32(dst, uint32(p.Partitions[i].Index))
	dst = binary.BigEndian.AppendUint16(dst, uint16(a.ErrorCode))
	dst = binary.BigEndian.AppendUint64(dst, uint64(a.BaseOffset))
	if version >= 2 {
		dst = binary.BigEndian.AppendUint64(dst, uint64(a.LogAppendTime))
	}
	if version >= 5 {
		dst = binary.BigEndian.AppendUint64(dst, uint64(a.LogStartOffset))
	}
	if version >= 8 {
		dst = appendCount(dst, 0, flexible) // record errors
		if flexible {
			dst = append(dst, 0) // no message
		} else {
			dst = append(dst, 0xff, 0xff)
		}
	}
	return appendNoTags(dst, flexible)
}

// appendNoTags appends an empty section of tagged fields if the version is flexible.
func appendNoTags(dst []byte, flexible bool) []byte {
	if flexible {
		return append(dst, 0)
	}
	return dst
}

func appendString[S string | []byte](dst []byte, s S, flexible bool) []byte {
	if flexible {
		dst = binary.AppendUvarint(dst, uint64(len(s))+1)
	} else {
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(s)))
	}
	return append(dst, s...)
}
