package dedup

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/sequence"
)

// start is what the table knows of a producer that begins on a partition. The broker may know
// nothing of the producer yet, and would accept any sequence. If it refused the first batch and stored the second, it would
// never accept the first one's retry (KAFKA-15591). So the first batch goes alone, which costs up to one round trip for each
// new partition.
type start struct {
	epoch       int16
	first, last int32       // the sequences of the producer's first batch
	inFlight    []forwarded // forwarded and unanswered: copies of the first batch, and of earlier first ones
	waiting     []Link      // links whose next batch waits for the answer to the first one
	code        int16       // error code of the last refusal; 0 if there was none
	// abandoned is set if the client won't send the first batch again after that error. The next batch then goes to the
	// broker: if it were held back, Java would retry it for ever.
	abandoned bool
	held      []heldBack // batches held back since the first batch was last submitted
}

// forwarded is a batch that was forwarded while nothing was known of its producer.
type forwarded struct {
	link  Link
	epoch int16
	first int32
}

// heldBack counts the batches of one link that were held back.
type heldBack struct {
	link  Link
	first int32 // sequence of the first of them
	n     int
}

func forwardedAs(b *Batch) forwarded { return forwarded{b.Link, b.Epoch, b.First} }

// isFirstBatch reports whether b is the first batch, or a retry of it.
func (s *start) isFirstBatch(b *Batch) bool {
	return b.Epoch == s.epoch && b.First == s.first && b.Last == s.last
}

// isReplacedBy reports whether b becomes the first batch, because the old first batch will not come again.
// That is always true if b has another epoch, if b does not come after the first batch, or if the first
// batch got an error that clients don't retry.
//
// Otherwise the held-back batches decide. A client retries its unanswered batches in their order. So if it
// retries a batch that was held back, it is done with the first batch. Something else may have answered
// that one, such as another Oncegate. On a new connection, the client may send up to MaxInFlight batches
// before it learns what happened to the first one. The same limit applies if it opens a new connection for
// each attempt.
func (s *start) isReplacedBy(b *Batch) bool {
	if s.abandoned || b.Epoch != s.epoch || !sequence.After(b.First, s.first) {
		return true
	}
	if i := s.heldOn(b.Link); i >= 0 {
		return s.held[i].n >= MaxInFlight || s.held[i].first == b.First
	}
	return len(s.held) >= MaxInFlight
}

// mayMissEarlierBatch reports whether there may be a batch before b that the table has not seen.
func (s *start) mayMissEarlierBatch(b *Batch) bool {
	return b.First > 0 && (b.Epoch != s.epoch || !sequence.AtOrAfter(b.First, s.first))
}

func (s *start) heldOn(link Link) int {
	return slices.IndexFunc(s.held, func(one heldBack) bool { return one.link == link })
}

// submit decides on a batch while the broker may not know its producer.
func (s *start) submit(b *Batch) Verdict {
	if s.isFirstBatch(b) {
		s.held = s.held[:0]
		s.inFlight = append(s.inFlight, forwardedAs(b))
		return Verdict{Kind: Forward}
	}
	if slices.ContainsFunc(s.inFlight, func(one forwarded) bool { return one.link == b.Link }) {
		s.waiting = append(s.waiting, b.Link)
		return Verdict{Kind: Wait}
	}
	return s.hold(b)
}

// hold holds b back until the client sends it again.
func (s *start) hold(b *Batch) Verdict {
	if i := s.heldOn(b.Link); i >= 0 {
		s.held[i].n++
	} else {
		s.held = append(s.held, heldBack{b.Link, b.First, 1})
	}
	v := Verdict{Kind: Hold, Code: s.code, MayBeStale: b.Known == NotAsked}
	if produceerr.OfCode(s.code).Retry != produceerr.Always { // no broker has refused b, so every client must send it again
		v.Code = CodeRequestTimedOut
	}
	return v
}

// answered records that b is no longer on its way. It returns wake, with the links that waited
// for the answer appended.
func (s *start) answered(b *Batch, wake []Link) []Link {
	if i := slices.Index(s.inFlight, forwardedAs(b)); i >= 0 {
		s.inFlight = slices.Delete(s.inFlight, i, i+1)
	}
	wake = append(wake, s.waiting...)
	s.waiting = s.waiting[:0]
	return wake
}
