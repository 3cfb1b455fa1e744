package relay

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/pacing"
	"github.com/oncegate/oncegate/internal/wire"
)

// pacer holds back responses after a leader hint; internal/pacing explains why. That lasts until the requests are
// answered that the client had sent when it got the hint. The outbox's mu guards it.
type pacer struct {
	errors pacing.Queue[namedPartition]
	timer  *time.Timer
}

// namedPartition is a partition as a response names it.
type namedPartition struct {
	topic   string
	topicID [16]byte
	index   int32
}

// isPacing reports whether requests from before the last leader hint may lack their responses; mu is held.
func (o *outbox) isPacing() bool { return o.s.client.LeaderHints.Load() > o.pastHints }

// noteErrors tells the pacer of each NOT_LEADER_OR_FOLLOWER in the Produce responses that are buffered next; mu is held.
func (o *outbox) noteErrors(version int16, frames []byte) {
	if o.pacer == nil {
		o.pacer = &pacer{timer: time.AfterFunc(pacing.Gap, o.flush)}
	}
	position, now := o.nextResponseAt(), time.Duration(o.s.cfg.Clock.Now())
	var r wire.ProduceResponse
	for len(frames) > 0 {
		size := frame.LengthPrefix + int(binary.BigEndian.Uint32(frames))
		if err := r.Peek(version, frames[frame.LengthPrefix:size]); err != nil {
			return // such a response is simply not held back
		}
		for _, resp := range r.Partitions {
			if resp.ErrorCode == wire.NotLeaderOrFollower {
				o.pacer.errors.Add(namedPartition{string(resp.Topic), resp.TopicID, resp.Index}, position, now)
			}
		}
		position += int64(size)
		frames = frames[size:]
	}
}

// takeHeld removes the bytes from the buffer that must not be written yet, and returns a copy of them; mu is held.
func (o *outbox) takeHeld() (held []byte) {
	if o.pacer == nil {
		return nil
	}
	if !o.isPacing() || o.s.client.Disconnected.Load() {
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
	due := max(0, limit-o.offered.Load()) // the response's first byte may be written already
	o.append(all[:due])
	return all[due:]
}

// endPacing is called when all requests are routed that the client had sent before it got so many leader hints.
func (o *outbox) endPacing(hints uint64) {
	o.mu.Lock()
	o.s.mu.Lock()
	if queued := o.s.pending.size; queued > 0 {
		o.s.pending.at(queued - 1).pastHints = hints
	} else {
		o.pastHints = max(o.pastHints, hints)
	}
	o.s.mu.Unlock()
	o.mu.Unlock()
	o.flush()
}

// flushAll writes all buffered responses, also those that are held back.
func (o *outbox) flushAll() {
	o.mu.Lock()
	if o.pacer != nil {
		o.pacer.errors = pacing.Queue[namedPartition]{}
	}
	o.mu.Unlock()
	o.flush()
}
