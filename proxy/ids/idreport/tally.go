package idreport

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/stats"
)

// The records of a rule are counted when their outcome is known. A record counts as stored when the broker
// acknowledges it, and as skipped when its client gets an acknowledgement. So an attempt that fails counts nothing.

// tally gathers the counts of one batch.
type tally struct {
	stats.Tally
	rule  *idtable.Rule
	topic string
	last  [stats.MostRepeats]ids.Repeat // a ring buffer
}

// stored counts a stored record that is no repeat. lacking are the batch's records without an id.
func (t *tally) stored(i int, lacking []records.Lacking) {
	if _, lacks := slices.BinarySearchFunc(lacking, i, func(l records.Lacking, i int) int { return l.Record - i }); lacks {
		t.NoID++
	} else {
		t.Stored++
	}
}

// repeat counts a record whose id is known.
func (t *tally) repeat(r ids.Repeat) {
	t.last[(t.LeftOut+t.Repeated)%stats.MostRepeats] = r
	if t.rule.Observe {
		t.Repeated++
	} else {
		t.LeftOut++
	}
	if r.Conflicts {
		t.Conflicts++
	}
}

// add adds a tally to the counts of its rule, and adds its last repeats to the list on the status page.
func (rep *Reporter) add(t *tally) {
	if t.rule == idtable.WithoutIDs {
		return
	}
	counts := rep.cfg.Stats.Rules.Of(t.rule.Name())
	if all := t.LeftOut + t.Repeated; all > 0 {
		entry := stats.Repeat{At: time.Now(), Client: rep.client.Name(), Topic: t.topic, Rule: counts.Name, Observed: t.rule.Observe}
		for n := all - min(all, stats.MostRepeats); n < all; n++ {
			r := &t.last[n%stats.MostRepeats]
			entry.Conflicts, entry.Partition, entry.Offset = r.Conflicts, r.Original.Partition, r.Original.Offset
			rep.cfg.Stats.Repeats.Add(entry)
		}
	}
	hasManyConflicts := counts.Add(t.Tally)
	if hasManyConflicts {
		rep.noticeConflicts(t.topic, t.rule, counts.Name)
	}
}

// TopicOf returns the name of a batch's topic. It allocates nothing if the topic is known.
func (rep *Reporter) TopicOf(part *wire.ProducePartition) string {
	if name := rep.client.Topics.NameOf(rep.client.Topics.Known(part.Topic, part.TopicID)); name != "" {
		return name
	}
	return rep.client.Topics.Name(part.Topic, part.TopicID)
}

var countSeed = maphash.MakeSeed()

// noteCountedIn records that n records in a slot are counted, and returns how many of them were not counted before.
// A broker acknowledges every copy in a slot, so the last slots are remembered. Two Oncegates that write one message at the
// same time may both count it as stored.
func (rep *Reporter) noteCountedIn(slot ids.Slot, n int) int {
	slot.From = 0
	return rep.cfg.Stats.Counted.Add(maphash.Comparable(countSeed, slot), n)
}

// noteCountedAt records that the batch at an offset is counted, and reports whether it was not counted before.
func (rep *Reporter) noteCountedAt(topic string, part *wire.ProducePartition, offset int64) (isNew bool) {
	if offset < 0 {
		return true
	}
	type position struct {
		topic     uint64
		topicID   kafkaid.TopicID
		partition int32
		offset    int64
	}
	at := position{maphash.String(countSeed, topic), rep.client.Topics.ID(part.Topic, part.TopicID), part.Index, offset}
	return rep.cfg.Stats.Counted.Add(maphash.Comparable(countSeed, at), 1) > 0
}

// Counted says of each record of a batch whether an earlier turn has counted it as stored. It is nil if none has.
type Counted []bool

// CountTurn counts the records that a turn has written, if their slot holds them, and adds them to counted. The batch's next
// verdict will see them as repeats. foundFull says that the slot was full before.
func (rep *Reporter) CountTurn(batch *idtable.Batch, counted Counted, foundFull bool) Counted {
	stored := rep.cfg.IDs.StoredRecords(batch)
	inSlot := slices.DeleteFunc(slices.Clone(batch.Verdict.Write), func(i int) bool {
		return stored == nil || !stored[i] || rep.cfg.IDs.RepeatOf(batch, i).Conflicts
	})
	if counted == nil {
		counted = make([]bool, len(batch.Records))
	}
	t := tally{rule: batch.Rule, topic: batch.Topic}
	uncounted := rep.noteCountedIn(batch.Verdict.Claim.Slot, len(inSlot))
	for _, i := range inSlot[:uncounted] {
		counted[i] = true
		t.stored(i, batch.WithoutID)
	}
	rep.countRefilled(batch, t.Stored, foundFull)
	rep.add(&t)
	return counted
}

// CountAcknowledged counts the records of a batch whose client gets an acknowledgement.
func (rep *Reporter) CountAcknowledged(batch *idtable.Batch, counted Counted) {
	table, v := rep.cfg.IDs, &batch.Verdict
	t := tally{rule: batch.Rule, topic: batch.Topic}
	if v.Claim != nil {
		uncounted := rep.noteCountedIn(v.Claim.Slot, len(v.Write))
		countedBefore := len(v.Write) - uncounted // another batch has filled the slot with these records
		for _, i := range v.Write {
			if countedBefore > 0 && batch.Records[i].ID != (ids.ID{}) {
				countedBefore--
				t.repeat(table.RepeatOf(batch, i))
			} else {
				t.stored(i, batch.WithoutID)
			}
		}
		rep.countOtherValues(batch)
	}
	written := t.Tally // the counts of the records that were sent to the broker
	for r := range v.Repeats() {
		if counted != nil && counted[r.Index] {
			continue
		}
		if r.Original.Offset < 0 { // the original may be in this batch, whose offset is known now
			r.Original = table.RepeatOf(batch, r.Index).Original
		}
		t.repeat(r)
	}
	rep.countRepeats(batch, t.LeftOut-written.LeftOut, t.Conflicts-written.Conflicts)
	rep.add(&t)
}

// CountWithoutIDs counts a stored batch in which no record has an id. offset is −1 if it isn't known.
func (rep *Reporter) CountWithoutIDs(part *wire.ProducePartition, rule *idtable.Rule, offset int64) {
	topic := rep.TopicOf(part)
	isNew := rep.noteCountedAt(topic, part, offset)
	if isNew {
		rep.add(&tally{rule: rule, topic: topic, Tally: stats.Tally{NoID: uint64(max(0, part.Batch.RecordCount))}})
	}
}

// CountRejected counts the records because of which a batch got INVALID_RECORD.
func (rep *Reporter) CountRejected(batch *idtable.Batch, conflicts, missing int) {
	rep.cfg.Stats.IDsRejected.Add(uint64(conflicts + missing))
	rep.add(&tally{
		rule: batch.Rule, topic: batch.Topic,
		Tally: stats.Tally{Rejected: uint64(conflicts + missing), Conflicts: uint64(conflicts)},
	})
}

// countRepeats counts the repeats in a batch that is acknowledged. If the same sequence numbers of an idempotent
// producer were acknowledged before, Kafka alone would have skipped the records, too.
func (rep *Reporter) countRepeats(batch *idtable.Batch, repeats, conflicts uint64) {
	retried := rep.noteSequences(batch)
	retried = min(retried, repeats)
	conflicts = min(conflicts, repeats-retried)
	if repeats > 0 {
		rep.client.Counts().Idempotent.Add(retried)
		rep.client.Counts().Conflicts.Add(conflicts)
		rep.client.CountStopped(&rep.client.Counts().ByID, repeats-retried-conflicts)
	}
}

// countRefilled counts the records that the turn has found in an older slot, or has written into it. They are
// repeats if the slot was full before. But an idempotent producer may have sent them with the same sequence numbers,
// so its records count as unsure.
func (rep *Reporter) countRefilled(batch *idtable.Batch, records uint64, foundFull bool) {
	switch {
	case batch.Verdict.Claim.Slot == batch.NewSlot:
	case foundFull && batch.Producer.ID < 0:
		rep.client.Counts().Refilled.Add(rep.client.CountStopped(&rep.client.Counts().ByID, records))
	default:
		rep.client.Counts().Unsure.Add(records)
	}
}

// CountWritten counts the records that the last turn has written. If the writer has sent them more than once, they
// are counted with its parts.
func (rep *Reporter) CountWritten(batch *idtable.Batch, resent, foundFull bool) {
	records := uint64(len(batch.Verdict.Write))
	if !resent && batch.Verdict.Claim != batch.NewClaim {
		rep.countRefilled(batch, records, foundFull)
	}
}

// noteSequences remembers the client's sequence numbers of a batch. It returns how many of its records were
// acknowledged with the same numbers before.
func (rep *Reporter) noteSequences(batch *idtable.Batch) (retried uint64) {
	if batch.Producer.ID < 0 {
		return 0
	}
	type clientSequence struct {
		ids.Producer
		epoch int16
		first int32
	}
	at := clientSequence{batch.Producer, batch.Epoch, batch.BaseSequence}
	for _, n := range batch.Parts {
		added := rep.cfg.acknowledgedBatches.Add(maphash.Comparable(countSeed, at), 1)
		if added == 0 {
			retried += uint64(n)
		}
		at.first = sequence.Add(at.first, n)
	}
	return retried
}
