package relay

import (
	"context"
	"errors"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/step"
)

// repair replaces up, a broken upstream connection. It connects again, and sends every unanswered request
// again, in order and with the same producer id, epoch and sequence number. So the broker appends only what it
// doesn't have yet, and the client notices only a delay. If that is not possible, the session
// has to end. The writer sends its own requests again, and next is nil if there are no others; see detach.go.
func (r *responseReader) repair(up net.Conn, cause error) (next net.Conn, goesOn bool) {
	if bad, ok := errors.AsType[*step.ProtocolError](cause); ok {
		notice.BrokenAnswer.LogWith(r.s.client.Log(), bad.Fault, zap.String("hint", "this is a fault of Oncegate or of the broker; please report it"))
		return nil, false
	}
	if r.s.up.current() == up {
		peer.Cut(up) // it ends a write that waits
	}
	locked := r.s.up.lockBroken(up)
	if !locked {
		if r.s.client.Ctx.Err() != nil {
			return nil, false
		}
		return r.s.up.current(), true
	}
	isSending := false
	defer func() {
		if !isSending {
			r.s.up.mu.Unlock()
		}
	}()
	up.Close()
	if r.s.client.Ctx.Err() != nil {
		return nil, false
	}
	// The broker's log may have changed.
	r.s.client.Endpoint.NewGeneration()
	if r.s.up.handOver() {
		return nil, true
	}
	deadline, ok := r.s.up.mayResend()
	if !ok {
		return nil, false
	}
	r.s.client.Log().Info("the upstream connection broke; sending its unanswered requests again", zap.Error(cause))
	r.s.cfg.Stats.Reconnects.Add(1)
	for ; ; r.repairAttempts++ {
		inTime := r.s.up.pause(r.repairAttempts, deadline)
		if !inTime {
			if r.s.client.Ctx.Err() != nil {
				return nil, false
			}
			r.s.cfg.Stats.GaveUp.Add(1)
			notice.GaveUp.Log(r.s.client.Log(), zap.Duration("after", r.s.cfg.GiveUp))
			if writes, _ := r.s.pipe.InFlight(); writes > 0 {
				r.s.client.NoteUnanswered("", 0, r.s.cfg.GiveUp)
			}
			return nil, false
		}
		ctx, cancel := context.WithDeadline(r.s.client.Ctx, deadline)
		up, ends, err := r.s.client.Endpoint.Dial(ctx)
		cancel()
		switch {
		case err == nil && !r.s.client.SameCluster():
			up.Close()
			return nil, false
		case err == nil:
			isSending = r.s.up.sendAgain(up, ends)
			if !isSending {
				up.Close()
				return nil, false
			}
			r.repairAttempts++ // counts as a failed attempt until the broker answers
			return up, true
		case r.s.pipe.LeaderMoved():
			r.s.client.Log().Info("another broker may lead a partition now; the client has to send again", zap.Error(err))
			return nil, false
		}
		r.s.client.Log().Debug("sending again failed", zap.Int("attempt", r.repairAttempts), zap.Error(err))
	}
}

// mayResend reports whether all unanswered requests may be sent again, and returns the deadline for that.
//
// They may not be sent again if isAbandoned is true, or if Oncegate has no login for a new connection. The same
// holds if the broker may have refused a batch with acks=0: a closed connection is the client's only sign of that.
func (u *uplink) mayResend() (deadline time.Time, ok bool) {
	u.s.mu.Lock()
	defer u.s.mu.Unlock()
	if u.s.client.SASLPassthrough.Load() || u.s.cfg.Cluster.LacksLogin() || u.isAbandoned() || !u.s.awaitsProduce() {
		return time.Time{}, false
	}
	oldest := int64(0)
	for f := range u.written() {
		p := f.p
		if p.Sent == nil || p.handling == handleProduce && !p.Repeatable() || oldest == 0 && f.afterAcks0 {
			return time.Time{}, false
		}
		if oldest == 0 {
			oldest = p.Since
		}
	}
	if oldest == 0 { // nothing was written yet
		oldest = u.s.cfg.Clock.Now()
		if u.s.pending.size > 0 {
			oldest = u.s.pending.at(0).Since
		}
	}
	return u.s.cfg.Clock.After(oldest, u.s.cfg.GiveUp), true
}

// isAbandoned reports whether the client has closed its connection. It then retries itself, or has given up,
// and an old value must not be stored after a newer one. But a client with acks=0 expects that all it has sent is stored.
// The session's mu is held.
func (u *uplink) isAbandoned() bool {
	return (u.s.inputDone || u.s.client.Disconnected.Load()) && !u.renewal.usesAcks0
}

// pause waits before an attempt to connect. There is no wait before the first one. After that
// the time doubles, up to a second. It is partly random, so that many sidecars don't come back
// at once. pause returns false when the deadline has passed.
func (u *uplink) pause(attempt int, deadline time.Time) bool {
	if time.Until(deadline) <= 0 || u.gaveUp.Load() {
		return false
	}
	if attempt == 0 {
		return true
	}
	wait := min(time.Second, 25*time.Millisecond<<min(attempt, 6))
	wait = wait/2 + u.s.cfg.Jitter(wait/2)
	timer := time.NewTimer(min(wait, time.Until(deadline)))
	defer timer.Stop()
	select {
	case <-timer.C:
		return time.Now().Before(deadline)
	case <-u.s.client.Ctx.Done():
		return false
	}
}

// sendAgain writes all requests to up that were written before and are unanswered. From then on the
// session uses up. mu is held. sendAgain returns false if the client has gone. Otherwise it releases mu after the write.
func (u *uplink) sendAgain(up net.Conn, ends time.Time) bool {
	u.s.mu.Lock()
	if u.isAbandoned() { // connecting may have taken a while
		u.s.mu.Unlock()
		return false
	}
	var segments [][]byte
	var held []*frame.Chunk
	for f := range u.written() {
		if c := f.p.Chunk; c != nil {
			c.Retain()
			held = append(held, c)
		}
		segments = append(segments, f.p.Sent)
		f.p.Resent = true
	}
	u.s.watch.Forward(u.s.cfg.Clock)
	u.adopt(up, ends)
	u.s.mu.Unlock()
	u.s.cfg.Stats.Resent.Add(uint64(len(segments)))
	// The caller has to read responses meanwhile. Otherwise a large one could stall both sides.
	go func() {
		defer u.mu.Unlock()
		defer release(held)
		if _, err := u.writer.Write(up, segments); err != nil {
			up.Close()
		}
	}()
	return true
}
