package outbox

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/sequence"
)

// maxRefusals is how often a batch is sent again after a retriable error that no election ends, such as NOT_ENOUGH_REPLICAS.
const maxRefusals = 10

// Lost takes a batch that has got no response. It may be stored.
func (o *Outbox[M]) Lost(b *Batch[M], err error) {
	p := &o.partitions[b.Partition]
	p.isInFlight = false
	p.retryAfter(err)
	o.dropEnded()
}

// Answered takes a broker's code for a batch. err is that code as an error.
func (o *Outbox[M]) Answered(b *Batch[M], code int16, err error, now int64) {
	p := &o.partitions[b.Partition]
	p.isInFlight = false
	sent := p.waiting[:p.fixed]
	secondCall := slices.IndexFunc(sent, func(e entry[M]) bool { return e.call != sent[0].call })
	switch meaning := produceerr.OfCode(code); {
	case meaning.Outcome == produceerr.Stored:
		o.stored(p, now)
	case produceerr.PassesByItself(code):
		p.retryAfter(err)
	case produceerr.IsTooLarge(code) && !b.IsLarge: // the topic's limit may be unknown
		o.batchBytes = min(o.batchBytes, b.size/2)
		p.fixed = 0
	case meaning.Cause == produceerr.Records && secondCall > 0: // a message must fail only its own call
		p.fixed = secondCall
	case meaning.Retry != produceerr.Never && p.refusals < maxRefusals:
		p.refusals++
		p.retryAfter(err)
	default:
		p.refusals = 0
		for _, e := range sent {
			o.fail(e.call, err)
		}
	}
	o.dropEnded()
}

func (p *partition[M]) retryAfter(err error) {
	p.failure = err
	p.seeks = true
}

// stored removes a partition's batch, and ends the calls that it completes.
func (o *Outbox[M]) stored(p *partition[M], now int64) {
	for _, e := range p.waiting[:p.fixed] {
		e.call.left--
		if e.call.left == 0 {
			e.call.end(nil)
		}
	}
	p.sequence = sequence.Add(p.sequence, int32(p.fixed))
	p.waiting = slices.Delete(p.waiting, 0, p.fixed)
	p.fixed, p.refusals = 0, 0
	p.failure = nil
	// The leader's other partitions have come closer to their turn.
	for i := range o.partitions {
		if other := &o.partitions[i]; other.leader == p.leader && other.failure == nil {
			other.progressAt = now
		}
	}
}
