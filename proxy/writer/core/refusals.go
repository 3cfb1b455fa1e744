package core

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/produceerr"
)

// This file handles the errors that belong to one batch. It is always the oldest, and nothing is in flight. The later
// batches keep their own responses. Usually these say that a sequence number is missing, and refuseStamp follows.

// refuse gives the parts of the oldest batch its error. The next batch needs a new epoch, since a stamp never gets
// other records.
func (w *Writer[T, R]) refuse(b *batch[R]) {
	w.noteRefusal(b, b.Parts)
	w.usable = false
	if b.inDoubt && b.meaning().Cause != produceerr.Records { // a delayed copy need not get the same error
		w.answerOldest(InDoubt)
		return
	}
	w.answerOldest(b.outcome())
}

// refuseClaimed gives the filter the error for its batch.
func (w *Writer[T, R]) refuseClaimed(b *batch[R]) {
	lasts := w.lasts(b)
	w.noteRefusal(b, w.inFilter)
	w.learnLimit(b)
	w.answerOldest(b.outcome())
	w.answers[len(w.answers)-1].Lasts = lasts
}

// noteRefusal remembers the error for lasts, if the batch stands for only one of the client's parts.
func (w *Writer[T, R]) noteRefusal(b *batch[R], parts int) {
	if m := b.meaning(); parts == 1 && m.BelongsToBatch() && m.Cause != produceerr.Records {
		w.refusedAlone = b.response.Code
	}
}

// lasts reports whether a batch's error is one that the broker now gives to any batch, as a service does while it throttles. It
// is not about records, and even a single part has got it. Halving would then cost a round trip for each part, and the
// writer would fall further and further behind.
func (w *Writer[T, R]) lasts(b *batch[R]) bool { return b.response.Code == w.refusedAlone }

// needsLowering reports whether a batch has to go again with acks=1. Its client has asked for acks=0, so Kafka alone
// would store it without the replicas, and nobody can be told of an error.
//
// Under a rule, the filter writes such records without a check instead. That could double them if an earlier attempt is in
// doubt. Only then does the batch go into its slot with acks=1.
func (b *batch[R]) needsLowering() bool {
	if !b.acks0 || b.isLowered || b.progress != failed || !produceerr.LacksReplicas(b.response.Code) {
		return false
	}
	return b.Origin != Claimed || b.inDoubt && b.meaning().Outcome == produceerr.Refused
}

// lower makes all batches go again, and those that need it with acks=1.
func (w *Writer[T, R]) lower() {
	for i := range w.batches {
		b := &w.batches[i]
		b.isLowered = b.isLowered || b.needsLowering()
	}
	w.rewind()
}

// failsAloneForAcks0 reports whether a batch keeps NOT_ENOUGH_REPLICAS to itself, although that error is retriable. Parts
// with acks=0 wait behind it, which need no replicas, and which the error would lose.
func (w *Writer[T, R]) failsAloneForAcks0(b *batch[R]) bool {
	usesAcks0 := func(p Part[T]) bool { return p.Acks0 }
	return b.Origin == Fresh && produceerr.LacksReplicas(b.response.Code) && slices.ContainsFunc(w.parts.all(), usesAcks0)
}

// tryBare makes the oldest batch go again without its stamp, as its client has sent it. An error that it gets then
// is the client's own, and says nothing about stamps.
func (w *Writer[T, R]) tryBare(b *batch[R]) {
	b.stampRefusal, b.isLowered = b.response.Code, b.acks0
	w.usable = false
	w.rewind()
}

func (b *batch[R]) isBare() bool { return b.stampRefusal != 0 }

// mayHalve reports whether the parts of a refused batch get another chance in smaller batches.
func (w *Writer[T, R]) mayHalve(b *batch[R]) bool {
	switch m := b.meaning(); {
	case b.Parts == 1 || m.Cause == produceerr.Topic:
		return false
	case m.Cause == produceerr.Records || w.refusedCodec(b) != 0:
		return true
	}
	// The broker may accept the same records next time. So a delayed copy could be stored beside the halves. And the
	// halves would come after a later batch that is stored.
	isStored := func(later batch[R]) bool { return later.progress == stored }
	return !w.lasts(b) && !b.inDoubt && !slices.ContainsFunc(w.batches, isStored)
}

// refusedCodec returns the codec for which the oldest batch is refused, or 0. A joined batch has that of its first
// compressed part.
func (w *Writer[T, R]) refusedCodec(b *batch[R]) int16 {
	for _, p := range w.parts.all()[:b.Parts] {
		if p.Codec != 0 && produceerr.RefusesCodec(b.response.Code) {
			return p.Codec
		}
	}
	return 0
}

// maxRefusedIDs is how many producer ids in a row the brokers may refuse before the client gets an error.
const maxRefusedIDs = 3

// refuseStamp handles an error about the producer id, the epoch or the sequence number of the oldest batch.
func (w *Writer[T, R]) refuseStamp(b *batch[R]) {
	// A broker takes the first batch of any new epoch, unless it has something against the producer id.
	if b.Stamp.First == 0 && !b.inDoubt || b.meaning().Cause == produceerr.ProducerID {
		w.needsID = true
		w.refusedIDs++
	}
	if w.refusedIDs >= maxRefusedIDs {
		w.Fail(b.response)
		return
	}
	w.unstamp()
}

// refuseJoined handles the refusal of the oldest batch, which only some of its parts may deserve. The parts that the
// broker blames get the error, or those with a codec that it lacks. If it blames none, the batch is halved until the part to
// blame goes alone.
func (w *Writer[T, R]) refuseJoined(b *batch[R]) {
	refused, parts := *b, w.parts.all()[:b.Parts]
	codec := w.refusedCodec(b)
	isBlamed := func(p *Part[T]) bool {
		if codec != 0 {
			return p.Codec == codec
		}
		return slices.ContainsFunc(refused.response.Invalid, func(i int32) bool { return p.Before <= i && i < p.Before+p.Records })
	}
	kept := len(parts)
	for i := len(parts) - 1; i >= 0; i-- { // move the blamed parts to the front
		if !isBlamed(&parts[i]) {
			kept--
			parts[i], parts[kept] = parts[kept], parts[i]
		}
	}
	for i := range parts[:kept] {
		w.answer(&parts[i], &refused, refused.outcome())
	}
	if kept == 0 {
		halve(parts)
	} else { // newer parts may be refused, too, so they must not hold these up again and again
		for i := kept; i < len(parts); i++ {
			parts[i].MaxParts = len(parts) - kept
		}
	}
	w.learnLimit(&refused)
	w.parts.drop(kept)
	w.stamped -= kept
	w.unstamp()
}

// learnLimit makes the next batches smaller, if the oldest one was too large.
// The writer does not know the topic's max.message.bytes, so it takes half of what was refused. Parts above half of that
// limit can never be joined.
func (w *Writer[T, R]) learnLimit(b *batch[R]) {
	if !produceerr.IsTooLarge(b.response.Code) {
		return
	}
	w.maxBytes = 0
	for _, p := range w.parts.all()[:b.Parts] {
		w.maxBytes += p.Bytes / 2
	}
}

// unstamp makes all parts wait for a new epoch. That includes a stored batch: it would otherwise lie before an
// older one.
func (w *Writer[T, R]) unstamp() {
	for _, p := range w.parts.all()[:w.stamped] {
		w.answers = append(w.answers, Answer[T, R]{Part: p.Part, Outcome: Unstamped})
	}
	clear(w.batches)
	w.batches, w.stamped, w.usable = w.batches[:0], 0, false
}
