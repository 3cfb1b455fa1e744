package stamp

import "slices"

// An equal timestamp proves that an equal record is a retry. But some libraries give each attempt a new timestamp, and some
// messages have none that tells them apart. Such a retry looks exactly like a new, equal message. It counts only if both hold:
//
//   - Its client must have seen the first attempt fail. A script that exits without waiting has seen nothing, and its next
//     run may send the same message.
//   - Skipping it hides no last value of a record key.

// ShortestTimeout is how long a client must have waited, in nanoseconds, so that its leaving counts as a failure that it has seen. It is
// below the shortest timeout that programs use, and above the time that a healthy Kafka takes.
const ShortestTimeout = 500e6

// IsPreciseTime reports whether a timestamp shows a clock that tells messages apart. One that is missing, or in whole seconds, does
// not. But a precise clock hits a whole second, too. So it is enough that the copy or its connection's earlier batches show one.
func IsPreciseTime(time int64) bool { return time > 0 && time%1000 != 0 }

func (c Claim) hasPreciseTime() bool { return c.Copy.hasPreciseTimes && c.record().Time > 0 }

// isProvenBy reports whether the timestamp of an equal record shows that it is the retry of c's record.
func (c Claim) isProvenBy(r Record) bool { return c.hasPreciseTime() && c.record().Time == r.Time }

// isOlderThan reports whether c's record was made before another value of its record key, which has this timestamp. A new
// message that is to replace that value can't have the record's timestamp. So a proven retry is still skipped, and the newer
// value stays the last. That keeps the order of a client that retries its batches backwards, as Java does without idempotence.
func (c Claim) isOlderThan(time int64) bool { return c.hasPreciseTime() && c.record().Time < time }

// accepts reports whether the timestamp of an equal record lets it claim c. leftEarly is that of the record's question.
func (c Claim) accepts(r Record, leftEarly bool) bool {
	if leftEarly || c.NeedsProof() {
		return c.isProvenBy(r)
	}
	return c.record().Time <= r.Time
}

// NeedsProof reports whether only a record with the same timestamp can claim the receipt.
func (c Claim) NeedsProof() bool { return c.Copy.needsProof[c.At] }

// RequireProof makes NeedsProof return true for some receipts.
func (t *Table) RequireProof(claims ...Claim) {
	for _, c := range claims {
		if c.Copy != nil && !c.Copy.gone && !c.NeedsProof() {
			c.Copy.needsProof[c.At] = true
			t.touch(c.Copy)
		}
	}
}

// hidingLastValues returns the claims without proof that would hide the batch's last value of a record key. That is so if
// another value has failed after their copy. It may be stored, and its client may never retry it.
func (p *place) hidingLastValues(batch []Record, claims []Claim) (hiding []Claim) {
	seen := make(map[uint64]bool)
	for i, r := range slices.Backward(batch) {
		all, c := p.byKey[r.Key], claims[i]
		if len(all) == 0 || seen[r.Key] {
			continue
		}
		seen[r.Key] = true
		if c.Copy != nil && !c.isProvenBy(r) && all[len(all)-1].record().Sum != r.Sum {
			hiding = append(hiding, c)
		}
	}
	return hiding
}
