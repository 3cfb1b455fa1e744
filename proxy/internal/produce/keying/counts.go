package keying

import (
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// noticeEarlier says so if a partition has messages whose ids a restart has lost. It is told the partition's end
// before each write.
func (s *Step) noticeEarlier(topic string, at topics.Partition, end int64) {
	if !s.cfg.Keys.AreVolatile() || s.cfg.Keys.Rebuild {
		return
	}
	isFirst := s.cfg.Written.For(int64(at.Topic)<<32 | int64(at.Index))
	if isFirst && end > 0 {
		s.client.Notice(notices.Notice{
			What:   "a topic has earlier messages whose ids Oncegate does not know, as after a restart; repeats of them are stored again",
			Remedy: "set STATE_DIR or IDEMPOTENCY_STORE, so that ids outlive a restart; or IDEMPOTENCY_REBUILD=on, to read them from the topic at each start",
			Topic:  topic,
		})
	}
}

// countLeftOut counts the records of a batch that are left out.
func (s *Step) countLeftOut(kb *keyed.Batch, n int) {
	s.cfg.Stats.KeysLeftOut.Add(uint64(n))
	if n > 0 {
		s.noticeUntoldPolicy(kb)
	}
	if n > 0 && len(kb.RetryCounters) > 0 {
		written := writtenOf(kb)
		for _, c := range kb.RetryCounters {
			if !written[c.Record] {
				s.noticeCounter(kb.Topic, c.Header)
			}
		}
	}
	changed := kb.Verdict.Changed
	s.cfg.Stats.KeysChanged.Add(uint64(changed))
	if changed > 0 {
		s.client.NoticeOnce(notices.Notice{
			What:   "a client sends new content under ids that are stored already; these messages are left out",
			Remedy: "if they are different messages, give each its own id, and add conflict=reject or dead-letter= to the rule so that none is lost; if they differ only in a time, all is well",
			Topic:  kb.Topic,
		})
	}
}

// writtenOf reports for each record of a batch whether it is written for this batch: now, or in an
// earlier turn, into the slot of the batch's own claim.
func writtenOf(kb *keyed.Batch) []bool {
	written, claimed := make([]bool, len(kb.Records)), make(map[keys.Key]bool)
	if kb.NewClaim != nil {
		for _, r := range kb.NewClaim.Records() {
			claimed[r.Key] = true
		}
	}
	for i, r := range kb.Records {
		written[i] = claimed[r.Key] || r.Key == keys.Key{}
		delete(claimed, r.Key) // a second record with this key is left out
	}
	for _, i := range kb.Verdict.Write {
		written[i] = true
	}
	return written
}

// Observe counts the stored batches that have a rule, and got no slot by their keys: the rule only
// observes, or it has found no id. r is the broker's answer to p.
func (s *Step) Observe(p *step.Request, r *wire.ProduceResponse) {
	k := s.cfg.Keys
	if k == nil || p.Version < wire.MinProduce {
		return
	}
	concerned := k.Rules().Observes()
	for i := range p.Batches {
		concerned = concerned || p.Batches[i].NoIDs != nil
	}
	if !concerned || s.sent.ReadOnce(p.Frame) != nil {
		return
	}
	for j := range r.Partitions {
		told := &r.Partitions[j]
		i := s.sent.IndexOf(told, j)
		if i < 0 || told.ErrorCode != wire.None || told.BaseOffset < 0 {
			continue
		}
		if rule := p.Batches[i].NoIDs; rule != nil {
			counting{s}.countWithoutIDs(&s.sent.Partitions[i], rule, told.BaseOffset)
		} else if rule := s.keyRule(told.Topic, told.TopicID); rule != nil && rule.Observe {
			counting{s}.seeKeys(&s.sent.Partitions[i], s.sent.RecordsOf(i), rule, told.BaseOffset)
		}
	}
}

// seeKeys counts the records of an observed batch that is stored at an offset.
func (s counting) seeKeys(part *wire.ProducePartition, raw []byte, rule *keyed.Rule, offset int64) {
	if part.Batch.Transactional() { // enforce stores it as usual
		s.skipKeys(part, keysInTransaction)
		return
	}
	decoded, err := records.Decode(raw)
	if err != nil {
		s.skipKeys(part, keysUnreadable)
		return
	}
	topic, topicID := s.topicOf(part), s.client.Topics.ID(part.Topic, part.TopicID)
	identity := s.cfg.Keys.Identity(rule, topicID)
	identity.Topic = topic
	got, ok := s.observedKeys(part, decoded, &identity)
	if !ok {
		return
	}
	s.cfg.Stats.Keyless.Add(uint64(len(got.Lacking)))
	s.noticeLacking(part, rule, got.Lacking)
	t := tally{rule: rule, topic: topic}
	counters := decoded.Counters(&identity)
	var named []string // the counters of repeats
	s.cfg.Keys.Observe(rule, topic, topicID, got.Records, part.Index, offset, func(r keys.Repeat) {
		t.repeat(r)
		for ; len(counters) > 0 && counters[0].Record <= r.Index; counters = counters[1:] {
			if counters[0].Record == r.Index {
				named = append(named, counters[0].Header)
			}
		}
	})
	for _, header := range named {
		s.noticeCounter(topic, header)
	}
	if !s.isFreshAt(topic, part, offset) { // the broker has recognised a retry
		return
	}
	t.NoID, t.Stored = uint64(len(got.Lacking)), uint64(got.Declared)-t.Repeated
	s.add(&t)
	s.cfg.Stats.KeysRepeated.Add(t.Repeated)
	if t.Repeated > 0 {
		s.noticeRule(part, keysObserved)
	}
}

// countOtherValues counts the records of a stored batch whose record key had another value before.
// They are new messages. But then the record key is not an id, and the user should know.
func (s *Step) countOtherValues(kb *keyed.Batch) {
	if kb.ValueDigests == nil {
		return
	}
	n := s.cfg.Keys.CountOtherValues(kb)
	s.cfg.Stats.OtherValues.Add(uint64(n))
	if n > 0 && s.cfg.values.ForName(s.client.Name()) {
		s.client.Log().Warn("a client sends other values under record keys that are stored already; these messages are stored, too", zap.String("topic", kb.Topic), zap.Int("records", n))
	}
}
