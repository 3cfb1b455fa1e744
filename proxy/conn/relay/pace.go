package relay

import (
	"bytes"
	"time"

	"github.com/oncegate/oncegate/proxy/conn/relay/pacing"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// pacer holds back the errors of a former leader while further ones wait behind other responses; proxy/conn/relay/pacing explains
// why. Only a client that logs in itself gets such errors. The outbox's mu guards it.
type pacer struct {
	errors pacing.Queue[topics.Partition]
	timer  *time.Timer
}

// namesLeader reports whether the writer has failed a batch under a rule with an error that names the next leader. The
// session's mu is held.
func namesLeader(b *step.Batch) bool {
	return b.HasRule && b.IsDone && b.Response.NamesLeader()
}

// noteErrors tells the pacer of the errors in the response that is buffered next; mu and the session's mu are held.
func (o *outbox) noteErrors(p *pending) {
	for i := range p.Batches {
		if !namesLeader(&p.Batches[i]) {
			continue
		}
		if o.pacer == nil {
			o.pacer = &pacer{timer: time.AfterFunc(pacing.Gap, o.flush)}
		}
		at := topics.Partition{Topic: p.Stamps[i].Place.Topic, Index: p.Batches[i].Partition}
		o.pacer.errors.Add(at, o.offered.Load()+o.size, time.Duration(o.s.cfg.Clock.Now()))
	}
}

// expectsErrors reports whether a request in the queue has got such an error.
func (o *outbox) expectsErrors() bool {
	o.s.mu.Lock()
	defer o.s.mu.Unlock()
	for n := range o.s.pending.size {
		p := o.s.pending.at(n)
		for i := range p.Batches {
			if namesLeader(&p.Batches[i]) {
				return true
			}
		}
	}
	return false
}

// takeHeld removes the bytes from the buffer that must not be written yet, and returns a copy of them; mu is held.
func (o *outbox) takeHeld() (held []byte) {
	if o.pacer == nil {
		return nil
	}
	if o.s.client.Ctx.Err() != nil || o.s.client.Disconnected.Load() || !o.expectsErrors() {
		o.pacer.timer.Stop()
		o.pacer = nil
		return nil
	}
	now := time.Duration(o.s.cfg.Clock.Now())
	limit, next := o.pacer.errors.Release(now)
	if limit == pacing.NoLimit {
		return nil
	}
	o.pacer.timer.Reset(next - now)
	all := bytes.Join(o.parts, nil)
	clear(o.parts)
	o.parts, o.size = o.parts[:0], 0
	due := max(0, limit-o.offered.Load())
	o.append(all[:due])
	return all[due:]
}
