package idfilter

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/originals"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// A verdict compares digests of bytes. But other bytes can mean the same, and equal bytes can be another "kind" of message: a
// header such as event-type names the kind, and no digest covers it. A "second look" reads the original (the stored record with
// the same id), and compares the two by their meaning. Its result is a Likeness: a repeat, a conflict, or ByDigest if the digest
// still decides.
//
// This file takes that look in the three places where it matters: the records that a verdict skips, those that it would refuse,
// and those whose slot a rival may have filled.

// lookAtSkipped compares the records that the verdict skips with their originals by meaning, and corrects which of them are
// conflicts. Otherwise another kind of message would be dropped as a repeat, and a repeat in other bytes would be flagged.
func (t *jobTurn) lookAtSkipped() error {
	batch, v := t.batch, &t.batch.Verdict
	if batch.Rule == idtable.WithoutIDs || batch.Identity.HasContent() { // no ids, or the content is a part of the id
		return nil
	}
	pairs := make([]originals.Pair, 0, v.CountRepeats())
	var written map[ids.ID]int
	for r := range v.Repeats() {
		// An earlier attempt has finished the record, but only after its client had timed out. It was compared then, and
		// another round trip could make the client time out again.
		isFinished := t.progress.IsFinished(r.Index) && !r.Conflicts
		isCompared := batch.LikenessOf(r.Index) != originals.ByDigest
		if isFinished || batch.LacksID(r.Index) || isCompared {
			continue
		}
		p := originals.Pair{Index: r.Index, Original: r.Original, Earlier: originals.NotInBatch}
		if mayBeInBatch := r.Original.Offset < 0; mayBeInBatch { // an original in the same batch has no offset yet
			if written == nil {
				written = indexByID(batch.Records, v.Write)
			}
			if first, isWritten := written[batch.Records[r.Index].ID]; isWritten {
				p.Earlier = first
			}
		}
		pairs = append(pairs, p)
	}
	if err := t.compareByMeaning(pairs, t.cfg.IDs.Copies); err != nil {
		return err
	}
	for _, p := range pairs {
		if p.Earlier == originals.NotInBatch {
			batch.NoteLikeness(p.Index, p.Likeness)
		} else { // only for this verdict: in a later turn, a rival's record may be the original
			v.SetConflict(p.Index, p.Likeness.Conflicts(batch.Records[p.Index].Differs(p.Original)))
		}
	}
	for r := range v.Repeats() { // a look, also one of an earlier turn, overrules the digest
		v.SetConflict(r.Index, batch.LikenessOf(r.Index).Conflicts(r.Conflicts))
	}
	return nil
}

// indexByID maps the id of each record that indexes names to its index in all.
func indexByID(all []ids.Record, indexes []int) map[ids.ID]int {
	byID := make(map[ids.ID]int, len(indexes))
	for _, i := range indexes {
		byID[all[i].ID] = i
	}
	return byID
}

// excuseRepeats saves true repeats from being rejected as conflicts. If it finds any, the batch needs a new verdict. It compares
// each record of the refusal with its original by meaning. One that differs only in its bytes takes the original's digest, so the
// next verdict sees no difference. If that record is stored after all, its id keeps this borrowed digest. That does no harm: when
// the same bytes come again, they only need a second look.
func (j *job) excuseRepeats(refusal *ids.Refusal) (isAny bool, err error) {
	batch := j.batch
	pairs := make([]originals.Pair, 0, len(refusal.Records))
	for n, i := range refusal.Records {
		original := refusal.Originals[n]
		p := originals.Pair{Index: i, Original: original.Place, Earlier: originals.NotInBatch}
		if original.IsInBatch {
			p.Earlier = original.Index
		}
		pairs = append(pairs, p)
	}
	if err := j.compareByMeaning(pairs, j.cfg.IDs.Copies); err != nil {
		return false, err
	}
	for _, p := range pairs {
		const digestDiffers = true // so a record stays a conflict if its original could not be read
		meansTheSame := !p.Likeness.Conflicts(digestDiffers)
		if r := &batch.Records[p.Index]; meansTheSame && r.Differs(p.Original) {
			r.TakeDigestOf(p.Original)
			isAny = true
		}
	}
	return isAny, nil
}

// lookAtSlot follows a broker's success at offset, if a rival may have filled the slot first. It reports whether the slot has
// another message for one of the verdict's ids. Kafka has then dropped this batch's record, so lookAtSlot notes it as a conflict,
// even with an equal digest.
func (t *jobTurn) lookAtSlot(offset int64) (hasOtherMessage bool, err error) {
	batch, v := t.batch, &t.batch.Verdict
	pairs := make([]originals.Pair, 0, len(v.Write))
	for rank, i := range v.Write {
		if r := &batch.Records[i]; r.HasLongSum() { // only then must its rule not miss a difference
			at := r.At(v.Claim.Slot.Partition, ids.OffsetAt(offset, rank))
			pairs = append(pairs, originals.Pair{Index: i, Original: at, Earlier: originals.NotInBatch})
		}
	}
	if err := t.compareByMeaning(pairs, nil); err != nil {
		return false, err
	}
	// The batch remembers the conflicts, since the next verdict may not find their originals again. The rival may have ended the
	// claim without knowing the offsets.
	pairs = slices.DeleteFunc(pairs, func(p originals.Pair) bool { return p.Likeness != originals.Conflict })
	for _, p := range pairs {
		batch.NoteLikeness(p.Index, p.Likeness)
	}
	return len(pairs) > 0, nil
}

// compareByMeaning finds out for each pair whether the record means the same as its original, and sets its Likeness. It reads an
// original from Kafka only if the digests differ, or if the record has a kind header. An id can have several stored records,
// say after a user has put a conflict back. copies lists them, or is nil. A record that equals any of them is a repeat.
func (j *job) compareByMeaning(pairs []originals.Pair, copies func(ids.ID) []ids.Place) error {
	batch := j.batch
	look := originals.SecondLook{ID: &batch.Identity, Batch: batch.Raw, Records: batch.Records, Copies: copies}
	look.Find = func(c identity.Comparer, all []originals.Original) error {
		return j.awaitOriginals(func(id *records.Identity) bool { return j.cfg.Originals.FindMeanings(j.ctx, id, c, all) })
	}
	return look.Compare(j.ctx, pairs)
}
