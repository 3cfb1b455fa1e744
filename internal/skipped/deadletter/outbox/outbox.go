// Package outbox decides for the producer of dead letters: which messages go next, and what follows from a response.
//
// A partition has one batch in flight, which keeps its order. A batch is sent again until a leader stores or refuses it. A call
// fails after a time in which its partition has made no progress, however long it has waited in all.
//
// The package is a pure core. Its rules are the dialogues in testdata.
package outbox

import (
	"cmp"
	"slices"
)

// Config holds the limits of an outbox. Sizes are in bytes, before compression.
type Config struct {
	BatchBytes   int
	RequestBytes int   // at least BatchBytes
	Patience     int64 // how long a call may wait without progress
	IsIdempotent bool
}

// Call stands for messages that succeed or fail together. After a failure, some may be stored.
type Call struct {
	OnEnd func(error) // is called once

	left     int // the messages that are not stored yet
	hasEnded bool
}

// Outbox holds the messages of one topic that are not stored yet.
type Outbox[M any] struct {
	cfg        Config
	partitions []partition[M]
	arrivals   int64 // counts the messages
	batchBytes int   // Config.BatchBytes, or less after a batch was too large
	// broken is the first failure of an idempotent outbox. It sends nothing more: the failed batch may be stored, and the broker
	// would then acknowledge the next one with its sequence number, without storing it.
	broken error
}

type partition[M any] struct {
	waiting  []entry[M]
	fixed    int   // how many of them the next batch must have, since it is sent again; 0 for any
	sequence int32 // of the first

	leader     string // its address, or ""
	isInFlight bool
	seeks      bool // it has failed, and waits for SetLeaders

	progressAt int64
	failure    error // the last since then
	refusals   int   // since then; see maxRefusals
}

type entry[M any] struct {
	message M
	size    int
	call    *Call
	arrival int64
	addedAt int64
}

// New returns an outbox that knows no leaders.
func New[M any](cfg Config, partitions int) *Outbox[M] {
	return &Outbox[M]{cfg: cfg, partitions: make([]partition[M], partitions), batchBytes: cfg.BatchBytes}
}

// Add queues a message. All messages of a call must be added before any other method is used.
func (o *Outbox[M]) Add(c *Call, index int32, message M, size int, now int64) {
	if o.broken != nil {
		c.end(o.broken)
		return
	}
	c.left++
	o.arrivals++
	p := &o.partitions[index]
	p.waiting = append(p.waiting, entry[M]{message: message, size: size, call: c, arrival: o.arrivals, addedAt: now})
}

// IsEmpty reports whether nothing waits, and nothing is in flight.
func (o *Outbox[M]) IsEmpty() bool {
	return !slices.ContainsFunc(o.partitions, func(p partition[M]) bool { return len(p.waiting) > 0 })
}

// SeeksLeaders reports whether messages wait for SetLeaders.
func (o *Outbox[M]) SeeksLeaders() bool {
	return slices.ContainsFunc(o.partitions, func(p partition[M]) bool { return len(p.waiting) > 0 && (p.seeks || p.leader == "") })
}

// SetLeaders takes the address of each partition's leader, and lets the failed batches go again. noLeader is the error for "".
func (o *Outbox[M]) SetLeaders(addrOf func(partition int32) string, noLeader error) {
	for i := range o.partitions {
		p := &o.partitions[i]
		p.leader = addrOf(int32(i))
		p.seeks = false
		if p.leader == "" {
			p.failure = noLeader
		} else if p.failure == noLeader {
			p.failure = nil
		}
	}
}

// Request is a Produce request.
type Request[M any] struct {
	Leader  string
	Batches []Batch[M]
}

// Batch is a request's part for one partition.
type Batch[M any] struct {
	Partition int32
	Sequence  int32
	Messages  []M
	IsLarge   bool // its one message exceeds the limit for batches, so it needs compression

	size int
}

// Next returns a request for a leader that is not busy, or nil. Each of its batches needs a call of Answered or Lost. The
// partitions with the oldest messages go first, so that none starves.
func (o *Outbox[M]) Next(isBusy func(leader string) bool) *Request[M] {
	var ready []int32
	for i, p := range o.partitions {
		if len(p.waiting) > 0 && !p.isInFlight && !p.seeks && p.leader != "" && !isBusy(p.leader) {
			ready = append(ready, int32(i))
		}
	}
	if len(ready) == 0 {
		return nil
	}
	slices.SortFunc(ready, func(a, b int32) int {
		return cmp.Compare(o.partitions[a].waiting[0].arrival, o.partitions[b].waiting[0].arrival)
	})
	req, room := &Request[M]{Leader: o.partitions[ready[0]].leader}, o.cfg.RequestBytes
	for _, index := range ready {
		p := &o.partitions[index]
		if p.leader != req.Leader {
			continue
		}
		count, size := p.nextBatch(o.batchBytes)
		if len(req.Batches) > 0 && size > room { // a smaller batch may still fit
			continue
		}
		room -= size
		p.fixed = count
		p.isInFlight = true
		b := Batch[M]{Partition: index, Sequence: p.sequence, IsLarge: count == 1 && size > o.batchBytes, size: size}
		for _, e := range p.waiting[:count] {
			b.Messages = append(b.Messages, e.message)
		}
		req.Batches = append(req.Batches, b)
	}
	return req
}

// nextBatch returns how many messages the next batch has, and their size.
func (p *partition[M]) nextBatch(limit int) (count, size int) {
	for _, e := range p.waiting[:cmp.Or(p.fixed, len(p.waiting))] {
		if p.fixed == 0 && count > 0 && size+e.size > limit {
			break
		}
		count++
		size += e.size
	}
	return count, size
}

// HasMoved reports whether another broker now leads one of a request's partitions.
func (o *Outbox[M]) HasMoved(req *Request[M]) bool {
	return slices.ContainsFunc(req.Batches, func(b Batch[M]) bool {
		leader := o.partitions[b.Partition].leader
		return leader != "" && leader != req.Leader
	})
}
