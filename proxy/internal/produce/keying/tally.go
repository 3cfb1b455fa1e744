package keying

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/stats"
)

// The records of a rule are counted when their outcome is known: as stored on the broker's word, and as
// left out when their client gets a success. So an attempt that fails counts nothing.

// counting is the part of a step that counts the records of each rule.
type counting struct{ *Step }

// tally gathers the counts of one batch.
type tally struct {
	stats.Tally
	rule  *keyed.Rule
	topic string
	last  [stats.MostRepeats]keys.Repeat // a ring
}

// stored counts a stored record that is no repeat. lacking are the batch's records without an id.
func (t *tally) stored(i int, lacking []records.Lacking) {
	if _, lacks := slices.BinarySearchFunc(lacking, i, func(l records.Lacking, i int) int { return l.Record - i }); lacks {
		t.NoID++
	} else {
		t.Stored++
	}
}

// repeat counts a record whose key is known.
func (t *tally) repeat(r keys.Repeat) {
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

// add adds a tally to the counts of its rule, and its last repeats to the list.
func (s counting) add(t *tally) {
	if t.rule == withoutIDs {
		return
	}
	counts := s.cfg.Stats.Rules.Of(t.rule.Name())
	if all := t.LeftOut + t.Repeated; all > 0 {
		one := stats.Repeat{At: time.Now(), Client: s.client.Name(), Topic: t.topic, Rule: counts.Name, Observed: t.rule.Observe}
		for n := all - min(all, stats.MostRepeats); n < all; n++ {
			r := &t.last[n%stats.MostRepeats]
			one.Conflicts, one.Partition, one.Offset = r.Conflicts, r.Original.Partition, r.Original.Offset
			s.cfg.Stats.Repeats.Add(one)
		}
	}
	if counts.Add(t.Tally) {
		s.noticeConflicts(t.topic, t.rule, counts.Name)
	}
}

// topicOf returns the name of a batch's topic. It allocates nothing if the topic is known.
func (s counting) topicOf(part *wire.ProducePartition) string {
	if name := s.client.Topics.NameOf(s.client.Topics.Known(part.Topic, part.TopicID)); name != "" {
		return name
	}
	return s.client.Topics.Name(part.Topic, part.TopicID)
}

var placeSeed = maphash.MakeSeed()

// freshIn returns how many of n records that a slot holds are not counted yet.
func (s counting) freshIn(slot keys.Slot, n int) int {
	slot.From = 0
	return s.cfg.Stats.Counted.Add(maphash.Comparable(placeSeed, slot), n)
}

// isFreshAt reports whether the batch that is stored at an offset is not counted yet.
func (s counting) isFreshAt(topic string, part *wire.ProducePartition, offset int64) bool {
	type place struct {
		topic     uint64
		topicID   [16]byte
		partition int32
		offset    int64
	}
	at := place{maphash.String(placeSeed, topic), s.client.Topics.ID(part.Topic, part.TopicID), part.Index, offset}
	return offset < 0 || s.cfg.Stats.Counted.Add(maphash.Comparable(placeSeed, at), 1) > 0
}

// countTurn counts the records that were written beside the request, as far as their slot holds them.
// The batch's next verdict takes them for repeats.
func (s counting) countTurn(kb *keyed.Batch) {
	stored := s.cfg.Keys.StoredRecords(kb)
	held := slices.DeleteFunc(slices.Clone(kb.Verdict.Write), func(i int) bool { return stored == nil || !stored[i] })
	if kb.Counted == nil {
		kb.Counted = make([]bool, len(kb.Records))
	}
	t := tally{rule: kb.Rule, topic: kb.Topic}
	for _, i := range held[:s.freshIn(kb.Verdict.Claim.Slot, len(held))] {
		kb.Counted[i] = true
		t.stored(i, kb.WithoutID)
	}
	s.countRefilled(kb, t.Stored)
	s.add(&t)
}

// countAnswered counts the records of a batch whose client gets a success.
func (s counting) countAnswered(kb *keyed.Batch) {
	k, v := s.cfg.Keys, &kb.Verdict
	t := tally{rule: kb.Rule, topic: kb.Topic}
	if v.Claim != nil {
		again := len(v.Write) - s.freshIn(v.Claim.Slot, len(v.Write)) // another batch has filled the slot with them
		for _, i := range v.Write {
			if again > 0 && kb.Records[i].Key != (keys.Key{}) {
				again--
				t.repeat(k.RepeatOf(kb, i))
			} else {
				t.stored(i, kb.WithoutID)
			}
		}
		s.countOtherValues(kb)
	}
	written := t.Tally // the broker's answer shows what became of them
	for r := range v.Repeats() {
		if kb.Counted != nil && kb.Counted[r.Index] {
			continue
		}
		if r.Original.Offset < 0 { // it may be in this batch, whose offset is known now
			r.Original = k.RepeatOf(kb, r.Index).Original
		}
		t.repeat(r)
	}
	s.countRepeats(kb, t.LeftOut-written.LeftOut, t.Conflicts-written.Conflicts)
	s.add(&t)
}

// countWithoutIDs counts a stored batch in which no record has an id. offset is −1 if it isn't known.
func (s counting) countWithoutIDs(part *wire.ProducePartition, rule *keyed.Rule, offset int64) {
	if topic := s.topicOf(part); s.isFreshAt(topic, part, offset) {
		s.add(&tally{rule: rule, topic: topic, Tally: stats.Tally{NoID: uint64(max(0, part.Batch.RecordCount))}})
	}
}

// countRejected counts the records for which a batch got INVALID_RECORD.
func (s *Step) countRejected(part *wire.ProducePartition, rule *keyed.Rule, conflicts, missing int) {
	s.cfg.Stats.KeysRejected.Add(uint64(conflicts + missing))
	c := counting{s}
	c.add(&tally{
		rule: rule, topic: c.topicOf(part),
		Tally: stats.Tally{Rejected: uint64(conflicts + missing), Conflicts: uint64(conflicts)},
	})
}
