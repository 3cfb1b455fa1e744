package core

import "slices"

// A broker forgets a producer a day after the timestamps of its last batch. In a backfill, that is at its next check or
// restart. It then stores a second copy without any error. So if the broker may have forgotten, a batch in doubt is looked
// for before it goes again.
//
// The batch does not depend on this search. If that finds nothing, for whatever reason, the batch goes again under its stamp.

// searchesBeforeResend reports whether the writer searches at all. Without retries, it can't follow the leader for that. Where
// brokers check no sequence numbers, the emulator searches.
func (w *Writer[T, R]) searchesBeforeResend() bool { return w.Retries && !w.Serial }

// lookBeforeResending marks the batches to look for, after a rewind. One old batch is enough, since the broker forgets the
// earlier ones with it.
func (w *Writer[T, R]) lookBeforeResending() {
	mayBeForgotten := func(b batch[R]) bool { return b.inDoubt && b.hasExpired }
	if !w.searchesBeforeResend() || !slices.ContainsFunc(w.batches, mayBeForgotten) {
		return
	}
	for i := range w.batches {
		b := &w.batches[i]
		if !b.inDoubt || b.isBare() || b.Origin == Refill { // it goes again in any case, and the later ones must follow it
			return
		}
		b.mustLook = true
	}
}

// mustLookFor keeps a client's retry from being stored twice. An inherited part goes again under the stamp of its first attempt,
// so that the broker recognises it. But a broker that has forgotten that producer would store it once more. So this reports
// whether the first of some waiting parts must be looked for in the log instead. The later parts of its epoch count too: if one
// of them is too old, the broker has forgotten the earlier ones with it.
func (w *Writer[T, R]) mustLookFor(parts []Part[T], now int64) bool {
	if parts[0].Stamp.IsMark() {
		return true
	}
	for i := range parts {
		p := &parts[i]
		if p.Origin != Inherited || !p.Stamp.sameEpoch(parts[0].Stamp) {
			break
		}
		if now >= p.Remembered {
			return w.searchesBeforeResend()
		}
	}
	return false
}

// Look takes the place of Send for a plan with MustLook. The writer then needs a Search.
func (w *Writer[T, R]) Look(plan Plan[T]) {
	w.addBatch(plan.Parts)
	b := &w.batches[0]
	b.mustLook = true
	if b.Stamp.IsMark() && !b.Stamp.sameEpoch(w.waitedFor) {
		b.lateAttempt = unanswered
	}
	w.settle()
}

// IsSearchBeforeResend reports whether the needed search is to find out if the oldest batch must be sent again. Otherwise a
// broker has refused the batch, and the search is to find out if an earlier attempt has stored it.
func (w *Writer[T, R]) IsSearchBeforeResend() bool {
	return w.searching && w.batches[0].progress == unsent
}
