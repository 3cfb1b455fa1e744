package outbox

import (
	"cmp"
	"slices"
)

// Expire fails the calls that have waited for Config.Patience without progress. They get their partition's last error, or silence.
func (o *Outbox[M]) Expire(now int64, silence error) {
	for _, p := range o.partitions {
		for _, e := range p.waiting {
			if now-max(e.addedAt, p.progressAt) >= o.cfg.Patience {
				o.fail(e.call, cmp.Or(p.failure, silence))
			}
		}
	}
	o.dropEnded()
}

// Withdraw fails a call whose caller has stopped waiting. It gets its partition's last error, or reason. Its messages are not
// sent any more: the caller's retry brings them again, and would queue behind them.
func (o *Outbox[M]) Withdraw(c *Call, reason error) {
	for _, p := range o.partitions {
		if slices.ContainsFunc(p.waiting, func(e entry[M]) bool { return e.call == c }) {
			reason = cmp.Or(p.failure, reason)
		}
	}
	o.fail(c, reason)
	o.dropEnded()
}

// MustAbort reports whether a request in flight has only a large message whose call has failed. Nobody accounts for its memory
// any more.
func (o *Outbox[M]) MustAbort(req *Request[M]) bool {
	first := &req.Batches[0]
	return first.size > o.cfg.RequestBytes && o.partitions[first.Partition].waiting[0].call.hasEnded
}

// FailAll fails all calls.
func (o *Outbox[M]) FailAll(err error) {
	for _, p := range o.partitions {
		for _, e := range p.waiting {
			o.fail(e.call, err)
		}
	}
	o.dropEnded()
}

func (o *Outbox[M]) fail(c *Call, err error) {
	if o.cfg.IsIdempotent && !c.hasEnded {
		o.broken = cmp.Or(o.broken, err)
	}
	c.end(err)
}

func (c *Call) end(err error) {
	if !c.hasEnded {
		c.hasEnded = true
		c.OnEnd(err)
	}
}

// dropEnded removes the messages of failed calls, except those in flight.
func (o *Outbox[M]) dropEnded() {
	for i := range o.partitions {
		p := &o.partitions[i]
		if o.broken != nil {
			for _, e := range p.waiting {
				e.call.end(o.broken)
			}
		}
		p.dropEnded()
	}
	if o.IsEmpty() { // somebody may raise the topic's limit
		o.batchBytes = o.cfg.BatchBytes
	}
}

func (p *partition[M]) dropEnded() {
	hasEnded := func(e entry[M]) bool { return e.call.hasEnded }
	if !p.isInFlight && slices.ContainsFunc(p.waiting[:p.fixed], hasEnded) {
		p.fixed = 0
	}
	rest := slices.DeleteFunc(p.waiting[p.fixed:], hasEnded)
	p.waiting = p.waiting[:p.fixed+len(rest)]
	if len(p.waiting) == 0 {
		p.waiting = nil // frees what a backlog has needed
		p.failure = nil
	}
}
