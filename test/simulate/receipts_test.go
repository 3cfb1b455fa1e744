package simulate

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// receipts is used to find out how many duplicates of a batch the promise allows.
type receipts struct {
	came    []*request // requests that brought the batch to the proxy; a retry replaces the one that it repeats
	all     []*request // the same, without replacing any
	reached time.Duration
	extra   int // duplicates that the promise allows
}

// arrived notes that a request has reached the proxy. If the batch came before and that copy is open,
// the proxy must recognize the retry. If no copy is open, the promise allows a duplicate.
func (w *world) arrived(c *client, a *request) {
	a.arrivedAt = time.Now()
	for _, b := range a.batches {
		b.all = append(b.all, a)
		if w.ledger != nil {
			w.idsArrived(b)
			continue
		}
		if w.outrun(a, b) {
			continue
		}
		late := slices.ContainsFunc(b.part.batches[b.place+1:], func(x *clientBatch) bool { return len(x.came) > 0 })
		b.part.disorder = b.part.disorder || late || w.disputed(b, a.on.gate)
		open := func(x *request) bool {
			// A new value of the key closes the copy. And if a later request has a newer timestamp,
			// its copy is different from this one.
			ended, unequal := c.plan.content == toggled && b.part.disorder, c.plan.newTimes && x.correlation > a.correlation
			return !ended && !unequal && w.open(x, b, a.on.gate)
		}
		if i := slices.IndexFunc(b.came, open); i >= 0 {
			b.came = slices.Delete(b.came, i, i+1)
		} else if len(b.came) > 0 && !c.plan.idempotent {
			b.extra++
		}
		b.came = append(b.came, a)
		b.reached = w.now()
	}
}

// unproven returns how many more duplicates of b the promise allows, since its timestamps prove no retry. An attempt whose client
// has left early is not taken for a retry, and has none. And no retry may hide a value of its key that has failed after it.
func (b *clientBatch) unproven() (allowed int) {
	plan := b.c.plan
	if plan.idempotent || plan.provesRetries() || len(b.all) == 0 {
		return 0
	}
	if plan.content == toggled && plan.inFlight > 1 {
		return len(b.all) - 1
	}
	for _, a := range b.all {
		if !a.received && a.on.PeerClosed() && a.on.peerClosedAt.Sub(a.arrivedAt) < stamp.ShortestTimeout {
			allowed += 2
		}
	}
	return allowed
}

// outrun reports whether the proxy must drop b: its client closed the connection before the proxy
// could read b, and has already sent data on a newer connection.
func (w *world) outrun(a *request, b *clientBatch) bool {
	return !b.c.plan.idempotent && !b.c.plan.noAcks && a.on.PeerClosed() && slices.ContainsFunc(b.part.batches, func(x *clientBatch) bool {
		return slices.ContainsFunc(x.came, func(newer *request) bool { return newer.on != a.on && newer.correlation > a.correlation })
	})
}

// open reports whether a request's copy of b is open: if a retry arrives now at this gate, the proxy
// must recognize it.
func (w *world) open(a *request, b *clientBatch, gate int) bool {
	code, answered := a.codes[b.part.index]
	restarted := a.on.gate != gate
	switch {
	case restarted && !w.plan.journal:
		return false // the new process doesn't know the copy
	case answered && code == 0:
		return !restarted && a.on.finished() && !a.received
	}
	return answered || restarted || a.on.cut || a.on.PeerClosed()
}

// disputed reports whether a batch before b is still in flight. Then the proxy can't know that both
// are from the same producer, since a producer without a producer id waits for each answer.
func (w *world) disputed(b *clientBatch, gate int) bool {
	for _, earlier := range b.part.batches[:b.place] {
		for _, a := range earlier.came {
			if _, answered := a.codes[b.part.index]; !answered && (b.c.plan.idempotent || !w.open(a, earlier, gate)) {
				return true
			}
		}
	}
	return false
}

// note checks a frame as soon as the proxy has written it, before faults and planted bugs change it.
func (w *world) note(c *conn, frame []byte) {
	if l, ok := c.peer.(*link); ok {
		if a := l.answers(frame); a != nil && a.batches != nil {
			a.wrote(frame)
		}
	} else if l, ok := c.peer.(*streamLink); ok {
		l.wrote(frame)
	} else if h, err := wire.ParseRequestHeader(frame); err == nil && h.Key == int16(kmsg.Produce) {
		w.forwards(&h, frame)
	}
}

// wrote notes the error codes of the proxy's answer.
func (a *request) wrote(frame []byte) {
	a.codes = make(map[int32]int16)
	resp, err := wire.DecodeResponse(a.req.Key(), a.req.GetVersion(), frame)
	if err != nil {
		return // the client will report this
	}
	for _, t := range resp.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			a.codes[p.Partition] = p.ErrorCode
		}
	}
}

// codesInDoubt are the errors that Kafka also gives for a batch that it has appended.
var codesInDoubt = []int16{codeNotEnoughAfter, wire.RequestTimedOut, wire.NotLeaderOrFollower}

// forwards checks a Produce request that the proxy sends to a broker. It must not contain a batch for
// which the client got an error, unless the client has retried it. But a batch that may have been appended before
// its error is finished with its old stamp, ahead of the client's next one. The error must say so, or the log must
// have the batch already.
func (w *world) forwards(h *wire.RequestHeader, frame []byte) {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(h.Version)
	if err := req.ReadFrom(frame[h.Len:]); err != nil {
		w.violate("the proxy forwards a request that can't be decoded: %v", err)
		return
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if isProbe(p.Records) {
				continue
			}
			header, _ := wire.PeekBatch(p.Records)
			for _, v := range values(p.Records) {
				b := w.unique[v]
				if b == nil || len(b.came) == 0 {
					continue
				}
				last, stamp := b.came[len(b.came)-1], [2]int64{header.ProducerID, int64(header.ProducerEpoch)}
				code := last.codes[p.Partition]
				mayBeAppended := slices.Contains(codesInDoubt, code) || slices.Contains(w.log.partitions[p.Partition].log, v)
				isFinished := mayBeAppended && b.stamp == stamp
				b.stamp = stamp
				if last.received && last.codes[p.Partition] != 0 && !isFinished {
					w.violate("failed: %s is sent to a broker after the client got error %d for it", b, last.codes[p.Partition])
				}
			}
		}
	}
}

// isProbe reports whether a request has no records for a partition. With such a request, the proxy asks
// whether a client that has logged in itself may write.
func isProbe(records []byte) bool { return len(records) == 0 }

// sender returns the name of the client that sent a request. It looks at the correlation id, since
// several clients may have the same client id. For the proxy's own requests it returns their client
// id.
func (w *world) sender(h *wire.RequestHeader) string {
	for _, c := range w.clients {
		if first := firstRequest(c.plan.id); h.CorrelationID > first && h.CorrelationID-first < 1<<20 {
			return c.name
		}
	}
	return string(h.ClientID)
}

// firstRequest returns the number before a client's first correlation id.
func firstRequest(client int) int32 { return int32(client+1) << 20 }
