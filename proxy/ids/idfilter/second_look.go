package idfilter

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/originals"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// The core compares digests of bytes. This file lets originals.SecondLook correct it, in the three places where that matters: the
// records that a verdict skips, those that the core would refuse, and those whose slot a rival may have filled.

// lookAtSkipped corrects which of the records that the verdict skips are conflicts.
func (t *jobTurn) lookAtSkipped() error {
	batch, v := t.batch, &t.batch.Verdict
	if batch.Rule == idtable.WithoutIDs || batch.Identity.HasContent() {
		return nil
	}
	var pairs []originals.Pair
	var written map[ids.ID]int
	for r := range v.Repeats() {
		// A finished record must not wait for a round trip (see turn.Job.SetFinished). Its first attempt has had its look.
		isFinished := t.progress.IsFinished(r.Index) && !r.Conflicts
		if isFinished || batch.LacksID(r.Index) || batch.LikenessOf(r.Index) != originals.ByDigest {
			continue
		}
		p := originals.Pair{Index: r.Index, Original: r.Original, Earlier: originals.NotInBatch}
		if r.Original.Offset < 0 {
			if written == nil {
				written = indexByID(batch.Records, v.Write)
			}
			if first, isWritten := written[batch.Records[r.Index].ID]; isWritten {
				p.Earlier = first
			}
		}
		pairs = append(pairs, p)
	}
	if err := t.lookAgain(pairs, t.cfg.IDs.Copies); err != nil {
		return err
	}
	for _, p := range pairs {
		if p.Earlier == originals.NotInBatch {
			batch.NoteLikeness(p.Index, p.Likeness)
		} else { // in a later turn, a rival's record may be its original
			v.SetConflict(p.Index, p.Likeness.Conflicts(batch.Records[p.Index].Differs(p.Original)))
		}
	}
	for r := range v.Repeats() {
		v.SetConflict(r.Index, batch.LikenessOf(r.Index).Conflicts(r.Conflicts))
	}
	return nil
}

func indexByID(all []ids.Record, indexes []int) map[ids.ID]int {
	byID := make(map[ids.ID]int, len(indexes))
	for _, i := range indexes {
		byID[all[i].ID] = i
	}
	return byID
}

// excuseRepeats looks at the records that the core would refuse. A repeat among them takes its original's digest, so that the core
// sees no difference. If it is stored after all, that digest only costs its own repeats a second look.
//
// It reports whether there was such a repeat.
func (j *job) excuseRepeats(refusal *ids.Refusal) (isAny bool, err error) {
	batch := j.batch
	var pairs []originals.Pair
	for n, i := range refusal.Records {
		original := refusal.Originals[n]
		p := originals.Pair{Index: i, Original: original.Place, Earlier: originals.NotInBatch}
		if original.IsInBatch {
			p.Earlier = original.Index
		}
		pairs = append(pairs, p)
	}
	if err := j.lookAgain(pairs, j.cfg.IDs.Copies); err != nil {
		return false, err
	}
	for _, p := range pairs {
		if r := &batch.Records[p.Index]; !p.Likeness.Conflicts(true) && r.Differs(p.Original) {
			r.TakeDigestOf(p.Original)
			isAny = true
		}
	}
	return isAny, nil
}

// lookAtSlot compares the verdict's records with what their slot holds from an offset on. It reports whether that has another
// kind of message for one of them.
func (t *jobTurn) lookAtSlot(offset int64) (hasOtherKind bool, err error) {
	batch, v := t.batch, &t.batch.Verdict
	var pairs []originals.Pair
	for rank, i := range v.Write {
		if r := &batch.Records[i]; r.HasLongSum() {
			at := r.At(v.Claim.Slot.Partition, ids.OffsetAt(offset, rank))
			pairs = append(pairs, originals.Pair{Index: i, Original: at, Earlier: originals.NotInBatch})
		}
	}
	if err := t.lookAgain(pairs, nil); err != nil {
		return false, err
	}
	// The next verdict may not find the original again: the rival may have ended the claim without knowing the offsets.
	pairs = slices.DeleteFunc(pairs, func(p originals.Pair) bool { return p.Likeness != originals.Conflict })
	for _, p := range pairs {
		batch.NoteLikeness(p.Index, p.Likeness)
	}
	return len(pairs) > 0, nil
}

// lookAgain sets the Likeness of some pairs. It reads the originals for which that is needed. copies may be nil.
func (j *job) lookAgain(pairs []originals.Pair, copies func(ids.ID) []ids.Place) error {
	batch := j.batch
	look := originals.SecondLook{ID: &batch.Identity, Batch: batch.Raw, Records: batch.Records, Copies: copies}
	look.Find = func(c identity.Comparer, all []originals.Original) error {
		return j.awaitOriginals(func(id *records.Identity) bool { return j.cfg.Originals.FindMeanings(j.ctx, id, c, all) })
	}
	return look.Compare(j.ctx, pairs)
}
