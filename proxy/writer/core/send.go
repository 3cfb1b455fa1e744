package core

import (
	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/sequence"
)

const millisecond = 1_000_000

// Limits of a joined batch, in bytes. Five batches go in a round trip, so a far leader needs larger ones for the same
// throughput.
const (
	maxBytesNear = 256 << 10
	maxBytesFar  = 960 << 10 // Kafka's default limit is 1 MiB
	// Compressing again must take less time than it saves. So a batch with a compressed part may have
	// minCompressed bytes, or as many as the slowest codec makes in a round trip.
	minCompressed            = 4 << 10
	compressedPerMillisecond = 4 << 10
)

const (
	// FarRoundTrip is the round trip from which larger batches are worth their memory.
	FarRoundTrip = 10 * millisecond
	// A batch is overdue after overdueTrips round trips, but not before minOverdue.
	overdueTrips = 4
	minOverdue   = 250 * millisecond
	// unpaced is how many batches may be in flight before the others are spread over the round trip.
	unpaced = 2
	// After the response to a joined batch, the next one waits for this part of a round trip.
	lingersPerTrip = 40
)

// MaxSequence is the sequence number from which no further batch begins. Some versions of Redpanda refuse a batch whose
// sequence numbers wrap at 2³¹.
const MaxSequence = 1 << 30

// Ticket names one attempt to write a batch.
type Ticket uint64

// Plan says what may be sent now.
type Plan[T any] struct {
	// Parts are those of the next batch. The slice is nil if nothing may be sent, and valid until the next change.
	Parts []Part[T]
	// Again is set if the batch has been sent before. It must have the same bytes as then.
	Again bool
	// MustLook is set if the caller must call Look instead of Send.
	MustLook bool
	// Acks is for the batch's request. Bare is set if the batch must be sent without its stamp.
	Acks int16
	Bare bool
	// NotBefore is set if Parts is nil, and only time has to pass.
	NotBefore int64

	batch int // its index
}

// Plan returns what may be sent now. It changes nothing. The caller must have a connection to the leader.
//
// Batches that have to go again come before new ones. While a batch has failed, nothing goes: settle first needs the
// responses to all others.
func (w *Writer[T, R]) Plan(now int64) Plan[T] {
	next, at, flying := len(w.batches), w.stamped, 0
	for i, first := 0, 0; i < len(w.batches); i++ {
		switch b := &w.batches[i]; {
		case b.progress == failed || w.searching:
			return Plan[T]{}
		case b.progress == inFlight:
			flying++
		case b.progress == unsent && i < next:
			next, at = i, first
		}
		first += w.batches[i].Parts
	}
	parts := w.parts.all()[at:]
	if next < len(w.batches) {
		b := &w.batches[next]
		if flying > 0 && !w.mayFollow(b.Stamp, now) {
			return Plan[T]{}
		}
		plan := Plan[T]{Parts: parts[:b.Parts], Again: true, Acks: w.acksOf(&parts[0]), Bare: b.isBare(), batch: next}
		if b.isLowered && b.acks0 {
			plan.Acks = 1
		}
		return plan
	}
	// A new batch needs room among the last five, since a broker would not recognise the retry of an older one.
	if len(parts) == 0 || len(w.batches) == MaxInFlight || parts[0].Origin == Filtered || parts[0].Origin == Fresh && !w.canStamp(&parts[0]) {
		return Plan[T]{}
	}
	// Batches in flight have one origin, since their errors are handled differently; see decide.
	if len(w.batches) > 0 && (parts[0].Origin != w.batches[0].Origin || !w.mayFollow(w.stampOf(&parts[0]), now)) {
		return Plan[T]{}
	}
	// Stamped parts are joined exactly as before. A broker recognises a copy only by its first and last sequence number.
	if parts[0].Origin != Fresh {
		mustLook := w.mustLookFor(parts, now)
		if mustLook && len(w.batches) > 0 {
			return Plan[T]{}
		}
		return Plan[T]{Parts: parts[:joinedBefore(parts)], MustLook: mustLook, Acks: w.acksOf(&parts[0]), batch: next}
	}
	// A broker serves one request of a connection at a time. If the batches left together, all later parts
	// would wait for a whole round trip. But many clients send no more than five, and then have no later parts.
	gap := w.roundTrip / MaxInFlight
	notBefore := w.lingersUntil
	if flying >= unpaced {
		notBefore = max(notBefore, w.lastSentAt+gap)
	}
	isPaced := w.isCrowded && gap >= millisecond && now < notBefore
	n, isFull := w.joinable(parts)
	if isPaced && !isFull {
		return Plan[T]{NotBefore: notBefore}
	}
	return Plan[T]{Parts: parts[:n], Acks: w.acksOf(&parts[0]), batch: next}
}

func (w *Writer[T, R]) stampOf(p *Part[T]) Stamp {
	if p.Origin == Fresh {
		return w.next
	}
	return p.Stamp
}

// mayFollow reports whether a batch may be sent while others are in flight. The leader must surely have the producer's
// state. Otherwise it could store this batch after refusing an earlier one.
//
// Only a success under the same epoch shows that it has. So a first batch goes alone. So does a batch behind one with old
// timestamps: a broker expires a producer by the timestamps of its last batch.
func (w *Writer[T, R]) mayFollow(s Stamp, now int64) bool {
	if w.Serial || s.IsMark() || !s.sameEpoch(w.trusted) || now >= w.trustedUntil || w.IsOverdue(now) {
		return false
	}
	for i := range w.batches {
		if b := &w.batches[i]; now >= b.remembered || !s.sameEpoch(b.Stamp) {
			return false
		}
	}
	return true
}

// Silence returns how long the oldest batch in flight has waited for its response, or 0.
func (w *Writer[T, R]) Silence(now int64) int64 {
	for i := range w.batches {
		if b := &w.batches[i]; b.progress == inFlight {
			return now - b.sentAt
		}
	}
	return 0
}

// IsOverdue reports whether the leader takes much longer than usual. Nothing more is sent then, since it may end in doubt.
func (w *Writer[T, R]) IsOverdue(now int64) bool {
	return w.Silence(now) > w.Patience+max(minOverdue, overdueTrips*w.roundTrip)
}

// joinable returns how many waiting parts go into the next batch. isFull is set if waiting would hardly make it larger.
//
// The first part always goes, whatever its size. Only the broker may refuse it.
func (w *Writer[T, R]) joinable(parts []Part[T]) (n int, isFull bool) {
	limit, maxParts, bytes := maxBytesNear, len(parts), 0
	if w.roundTrip >= FarRoundTrip {
		limit = maxBytesFar
	}
	if w.maxBytes > 0 {
		limit = min(limit, w.maxBytes)
	}
	for ; n < maxParts; n++ {
		p := &parts[n]
		if p.Codec != 0 {
			limit = min(limit, max(minCompressed, int(w.roundTrip/millisecond)*compressedPerMillisecond))
		}
		if p.MaxParts > 0 {
			maxParts = min(maxParts, p.MaxParts)
		}
		bytes += p.Bytes
		if n > 0 && (!p.isLike(&parts[0]) || n >= maxParts || bytes > limit) {
			break
		}
	}
	return n, n < len(parts) || bytes > limit/2
}

// isLike reports whether two parts may share a batch. A batch has only one value of acks.
func (p *Part[T]) isLike(other *Part[T]) bool {
	hasSameAcks := p.Acks == other.Acks && p.Acks0 == other.Acks0 && p.MayLower == other.MayLower
	return p.Origin == other.Origin && p.NeedsMark == other.NeedsMark && hasSameAcks
}

// joinedBefore returns how many of some stamped parts were in one batch with the first.
func joinedBefore[T any](parts []Part[T]) (n int) {
	for n = 1; n < len(parts) && n != parts[0].MaxParts; n++ {
		p, last := &parts[n], &parts[n-1]
		isNext := p.Stamp.sameEpoch(last.Stamp) && p.Stamp.First == sequence.Add(last.Stamp.First, last.Records)
		if p.Origin != Inherited || last.Origin != Inherited || p.Before == 0 || !isNext {
			break
		}
	}
	return n
}

// Shorten leaves only the first n parts in the batch of a plan. The caller uses it if it can't join more, and plans again.
func (w *Writer[T, R]) Shorten(plan Plan[T], n int) { plan.Parts[0].MaxParts = n }

func halve[T any](parts []Part[T]) {
	for i := range parts {
		parts[i].MaxParts = (len(parts) + 1) / 2
	}
}

// Send records that the batch of a plan is sent. It gives fresh parts their stamps. The first part's stamp is the
// batch's. The caller must pass the ticket to Respond.
func (w *Writer[T, R]) Send(plan Plan[T], now int64) Ticket {
	if plan.Again {
		b := &w.batches[plan.batch]
		// The partition exists after all. So a broker that did not know it may have led it until just after the append.
		b.inDoubt = b.inDoubt || b.hasMetNoTopic()
		b.resent = true
	} else {
		w.addBatch(plan.Parts)
	}
	w.tickets++
	b := &w.batches[plan.batch]
	if b.mayLower {
		b.isLowered = plan.Acks == 1
	}
	b.progress, b.ticket, b.sentAt = inFlight, w.tickets, now
	w.lastSentAt = now
	return b.ticket
}

func (b *batch[R]) hasMetNoTopic() bool { return b.meaning().Cause == produceerr.NoTopic }

func (w *Writer[T, R]) addBatch(parts []Part[T]) {
	var b batch[R]
	b.Stamp, b.Origin, b.Parts = w.stampOf(&parts[0]), parts[0].Origin, len(parts)
	b.acks0, b.mayLower = parts[0].Acks0, parts[0].MayLower
	// An earlier writer has sent an inherited batch. So even its first error here does not show that it is not stored.
	b.inDoubt = b.Origin == Inherited
	b.resent = b.inDoubt
	for i := range parts {
		p := &parts[i]
		if p.Origin == Fresh {
			p.Stamp, p.Before = w.next, b.Records
			w.next.First = sequence.Add(w.next.First, p.Records)
		}
		b.Records += p.Records
		b.remembered = max(b.remembered, p.Remembered)
	}
	if w.next.First >= MaxSequence && !w.next.IsMark() {
		w.usable = false
	}
	w.batches = append(w.batches, b)
	w.stamped += len(parts)
}
