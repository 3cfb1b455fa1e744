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

// This file counts each record of a rule once, when its outcome is known. A record counts as stored when the broker acknowledges
// it, and as skipped when its client gets an acknowledgement. So an attempt that fails counts nothing.
//
// It also counts each client's duplicates. One is "stopped" if Kafka alone would have stored it twice, and "unsure" if nothing
// shows that. An older slot is one that an earlier attempt or another batch has claimed for the same ids.

// tally gathers the counts of one batch, so that they are added to its rule's counts at once.
type tally struct {
	stats.Tally
	rule  *idtable.Rule
	topic string
	last  [stats.MostRepeats]ids.Repeat // the newest repeats, in a ring buffer
}

// stored counts record i, which is no repeat, as stored with or without an id.
// lacking are the batch's records without one, in order.
func (t *tally) stored(i int, lacking []records.Lacking) {
	if _, lacks := slices.BinarySearchFunc(lacking, i, func(l records.Lacking, i int) int { return l.Record - i }); lacks {
		t.NoID++
	} else {
		t.Stored++
	}
}

// repeat counts a record whose id is known: as skipped, or as stored again if the rule only observes. It keeps the record for the
// list of repeats on the status page.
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

// addTally adds a tally to the counts of its rule, and its last repeats to the list on the status page. It warns if many of the
// rule's newest records are conflicts.
func (rep *Reporter) addTally(t *tally) {
	if t.rule == idtable.WithoutIDs { // it is no rule of the user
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

// TopicOf returns the name of a batch's topic, for counts and notices, or "" if only its id is known. It prefers the string that
// the client's table of topics has, since a copy of the request's bytes would be allocated for each batch.
func (rep *Reporter) TopicOf(part *wire.ProducePartition) string {
	if name := rep.client.Topics.NameOf(rep.client.Topics.Known(part.Topic, part.TopicID)); name != "" {
		return name
	}
	return rep.client.Topics.Name(part.Topic, part.TopicID)
}

var countSeed = maphash.MakeSeed()

// noteCountedIn keeps a slot's records from being counted as stored twice, since a broker acknowledges every copy in a slot. Of
// the slot's n records, it returns how many were not counted before. Only this process's last slots are remembered, so two
// Oncegates that write one message at the same time may both count it.
func (rep *Reporter) noteCountedIn(slot ids.Slot, n int) int {
	slot.From = 0 // only a lower bound for the offset, which does not identify the slot
	return rep.cfg.Stats.Counted.Add(maphash.Comparable(countSeed, slot), n)
}

// noteCountedAt records that the batch at an offset is counted, and reports whether it was not counted before. A broker answers a
// retry that it recognises with the first offset, and such a retry must not be counted again.
func (rep *Reporter) noteCountedAt(topic string, part *wire.ProducePartition, offset int64) (isNew bool) {
	if offset < 0 { // not known, so a retry can't be recognised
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

// CountTurn counts the records that a turn has stored, when their batch needs a further turn. It returns counted with these
// records added. The batch's next verdict will see them as repeats, and they must not be counted as skipped then. foundFull says
// that the slot was full before this turn's write.
func (rep *Reporter) CountTurn(batch *idtable.Batch, counted Counted, foundFull bool) Counted {
	stored := rep.cfg.IDs.StoredRecords(batch)
	// A written record that conflicts is not in the slot: a rival has stored other content under its id.
	inSlot := slices.DeleteFunc(slices.Clone(batch.Verdict.Write), func(i int) bool {
		return stored == nil || !stored[i] || rep.cfg.IDs.OriginalOf(batch, i).Conflicts
	})
	if counted == nil {
		counted = make([]bool, len(batch.Records))
	}
	t := tally{rule: batch.Rule, topic: batch.Topic}
	newlyStored := rep.noteCountedIn(batch.Verdict.Claim.Slot, len(inSlot))
	for _, i := range inSlot[:newlyStored] { // another batch has counted the rest as stored, so they are repeats here
		counted[i] = true
		t.stored(i, batch.WithoutID)
	}
	rep.countInOlderSlot(batch, t.Stored, foundFull)
	rep.addTally(&t)
	return counted
}

// CountAcknowledged counts each record of an acknowledged batch for its rule: as stored, as stored without an id, or as skipped.
// It leaves out those in counted, which earlier turns have stored. It also counts the skipped ones for their client.
func (rep *Reporter) CountAcknowledged(batch *idtable.Batch, counted Counted) {
	table, v := rep.cfg.IDs, &batch.Verdict
	t := tally{rule: batch.Rule, topic: batch.Topic}
	if v.Claim != nil { // the last turn has written some records
		newlyStored := rep.noteCountedIn(v.Claim.Slot, len(v.Write))
		countedBefore := len(v.Write) - newlyStored // another batch has filled the slot with these, so they are repeats here
		for _, i := range v.Write {
			canBeRepeat := batch.Records[i].ID != (ids.ID{})
			if countedBefore > 0 && canBeRepeat {
				countedBefore--
				t.repeat(table.OriginalOf(batch, i))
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
		if isOffsetUnknown := r.Original.Offset < 0; isOffsetUnknown { // the original may be in this batch, which is stored now
			r.Original = table.OriginalOf(batch, r.Index).Original
		}
		t.repeat(r)
	}
	// The client's counts get only the repeats that were not sent. CountLastTurn adds those that were.
	rep.countRepeats(batch, t.LeftOut-written.LeftOut, t.Conflicts-written.Conflicts)
	rep.addTally(&t)
}

// CountWithoutIDs counts a stored batch that has taken no turn, since it has neither ids nor a producer id. A retry at the same
// offset is not counted again. offset is −1 if it isn't known.
func (rep *Reporter) CountWithoutIDs(part *wire.ProducePartition, rule *idtable.Rule, offset int64) {
	topic := rep.TopicOf(part)
	isNew := rep.noteCountedAt(topic, part, offset)
	if isNew {
		rep.addTally(&tally{rule: rule, topic: topic, Tally: stats.Tally{NoID: uint64(max(0, part.Batch.RecordCount))}})
	}
}

// CountRejected counts the records because of which a batch got INVALID_RECORD: its conflicts, and those that are missing an id.
// The batch's other records are not counted.
func (rep *Reporter) CountRejected(batch *idtable.Batch, conflicts, missing int) {
	rep.cfg.Stats.IDsRejected.Add(uint64(conflicts + missing))
	rep.addTally(&tally{
		rule: batch.Rule, topic: batch.Topic,
		Tally: stats.Tally{Rejected: uint64(conflicts + missing), Conflicts: uint64(conflicts)},
	})
}

// countRepeats counts the skipped records of an acknowledged batch for their client, each in one group: retries, conflicts or
// stopped duplicates. A retry has sequence numbers that were acknowledged before, so Kafka alone would have skipped it, too.
// repeats includes conflicts.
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

// countInOlderSlot counts the records that a turn has written into an older slot, or has found there, as duplicates of their
// client. They count as stopped if the slot was full before, and the client has no producer id. Otherwise they are unsure: the
// first copy may never have landed, or Kafka alone may have known the retry by its sequence numbers.
func (rep *Reporter) countInOlderSlot(batch *idtable.Batch, records uint64, foundFull bool) {
	isIdempotent := batch.Producer.ID >= 0
	switch {
	case batch.Verdict.Claim.Slot == batch.NewSlot: // no older slot, so they are no duplicates
	case foundFull && !isIdempotent:
		rep.client.Counts().Refilled.Add(rep.client.CountStopped(&rep.client.Counts().ByID, records))
	default:
		rep.client.Counts().Unsure.Add(records)
	}
}

// CountLastTurn follows CountAcknowledged if the last turn has written. Records that went into an older slot count as stored
// there, yet their client has sent them twice, so they count as its duplicates here. If the writer has sent them more than once
// (resent), package produce does that instead (countResent). foundFull says that the slot was full before this turn's write.
func (rep *Reporter) CountLastTurn(batch *idtable.Batch, resent, foundFull bool) {
	records := uint64(len(batch.Verdict.Write))
	isOlderClaim := batch.Verdict.Claim != batch.NewClaim
	if !resent && isOlderClaim {
		rep.countInOlderSlot(batch, records, foundFull)
	}
}

// noteSequences remembers the client's sequence numbers of an acknowledged batch. It returns how many of its records were
// acknowledged with the same numbers before. Kafka alone would have skipped these, so they don't count as stopped by Oncegate.
func (rep *Reporter) noteSequences(batch *idtable.Batch) (retried uint64) {
	if isIdempotent := batch.Producer.ID >= 0; !isIdempotent {
		return 0
	}
	type clientSequence struct {
		ids.Producer
		epoch int16
		first int32
	}
	at := clientSequence{batch.Producer, batch.Epoch, batch.BaseSequence}
	for _, n := range batch.Parts { // n is the number of records in one part
		added := rep.cfg.acknowledgedBatches.Add(maphash.Comparable(countSeed, at), 1)
		if added == 0 {
			retried += uint64(n)
		}
		at.first = sequence.Add(at.first, n)
	}
	return retried
}
