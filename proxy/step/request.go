// Package step has what the steps of a Produce request share: the request, its batches, its client,
// and the interface to the connection.
//
// A step decides on some of the batches in the goroutine that reads the requests, where it may wait and
// ask the broker. It settles them in the goroutine that reads the responses.
package step

import (
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// Request is a request of a client, and what was decided on its batches.
type Request struct {
	Version       int16
	CorrelationID int32
	Resent        bool  // a copy was sent over an upstream connection that broke
	AcksRaised    bool  // to all, for the writer's batches; for the others too, if it is Repeatable
	Waited        bool  // it waited for another batch before it went upstream
	Acks0         bool  // its client wants no response (acks=0)
	HasAcks1      bool  // its client has asked for acks=1
	Timed         bool  // the connection's stopwatch measures it
	Since         int64 // when it came, by Clock.Now
	Number        int   // among the connection's Produce requests, from 1; 0 for other requests

	// Frame is the client's frame with its length prefix. Sent is what goes upstream: the
	// same bytes, or a part of the request. Chunk keeps the memory of both as long as the
	// request may have to be sent again. They are nil if it may not be.
	// Sent is also nil if the writer takes all batches.
	Frame, Sent []byte
	Chunk       *frame.Chunk
	Response    []byte // with its length prefix; set if Oncegate answers the whole request itself
	Split       []byte // memory for Sent, if that is only a part of the client's frame

	// Topic and TopicID name the topic if the request has only one, and are zero otherwise. Topic
	// is a part of Frame.
	Topic   []byte
	TopicID kafkaid.TopicID

	// Batches holds the state of each partition in a Produce request, in the request's order.
	// Stamps holds more about the batches that go to the writer. It is
	// empty if there are none.
	Batches []Batch
	Stamps  []Stamp

	// Awaited counts who still has to answer: the writer for each of its batches, and the broker for all others. It is
	// used only if the writer has a batch. IsAnswered is set once Response is complete. The connection's lock guards both.
	Awaited    int
	IsAnswered bool

	records [][]byte // the bytes of each batch; see Records
}

// Reset makes p empty, and keeps its memory.
func (p *Request) Reset() {
	clear(p.Stamps) // they point to copies and records
	*p = Request{Batches: p.Batches[:0], Stamps: p.Stamps[:0], Response: p.Response[:0], Split: p.Split[:0]}
}

// AddBatches adds an undecided batch for each partition of v.
func (p *Request) AddBatches(v *View) {
	for i := range v.Partitions {
		p.Batches = append(p.Batches, Batch{Partition: v.Partitions[i].Index, Messages: v.Partitions[i].Batch.RecordCount})
	}
}

// EnsureStamps makes Stamps as long as Batches.
func (p *Request) EnsureStamps() {
	for len(p.Stamps) < len(p.Batches) {
		p.Stamps = append(p.Stamps, Stamp{})
	}
}

// Records returns the bytes of batch i, nil if the request can't be read. It is for code that has no
// View of the request. The connection is locked.
func (p *Request) Records(i int) []byte {
	if len(p.records) == 0 {
		var v View
		if v.Read(p.Frame) != nil {
			return nil
		}
		for at := range v.Partitions {
			p.records = append(p.records, v.RecordsOf(at))
		}
	}
	return p.records[i]
}

// IsForwarded reports whether a request in the queue has batches that the broker or the writer is to answer.
func (p *Request) IsForwarded() bool { return len(p.Batches) > 0 && !p.IsAnswered }

// HasStamped reports whether the writer takes a batch of p.
func (p *Request) HasStamped() bool {
	for i := range p.Batches {
		if p.Batches[i].Disposition == Stamped {
			return true
		}
	}
	return false
}

// IsSplit reports whether only a part of the client's request went upstream.
func (p *Request) IsSplit() bool {
	return len(p.Sent) > 0 && &p.Sent[0] != &p.Frame[0]
}

// Repeatable reports whether the Produce request can be sent twice without harm, because the
// broker recognises the second copy. A batch without a sequence would be stored twice.
func (p *Request) Repeatable() bool {
	for i := range p.Batches {
		if p.Batches[i].Disposition == Untracked {
			return false
		}
	}
	return len(p.Batches) > 0
}

// HasClientSequences reports whether an unanswered batch was forwarded with its client's sequence numbers.
func (p *Request) HasClientSequences() bool {
	for i := range p.Batches {
		if f := p.Batches[i].Disposition; f == Tracked || f == Transactional {
			return true
		}
	}
	return false
}

// HasIDs reports whether a batch of p needs a slot for its ids.
func (p *Request) HasIDs() bool {
	for i := range p.Batches {
		if b := &p.Batches[i]; b.Disposition == Stamped && b.HasRule && !b.LacksIDs {
			return true
		}
	}
	return false
}

// ReportsStampedSuccess reports whether the response to p tells the client that stamped batches are
// stored.
func (p *Request) ReportsStampedSuccess() bool {
	for i := range p.Stamps {
		if p.Stamps[i].ReportsSuccess() {
			return true
		}
	}
	return false
}
