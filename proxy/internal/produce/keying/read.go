package keying

import (
	"errors"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// readIDs returns batch i with its ids. It returns nil if the batch needs no slot from this step: it has no ids, or
// they can't be used, or it is refused.
func (s *Step) readIDs(p *step.Request, i int, topic string, rule *keyed.Rule) (*keyed.Batch, error) {
	part := &s.view.Partitions[i]
	kb := &keyed.Batch{Origin: keyed.Origin{Index: i, Topic: topic, TopicID: s.client.Topics.ID(part.Topic, part.TopicID), Rule: rule}}
	kb.OldestTimestamp = part.Batch.BaseTimestamp
	if kb.TopicID == [16]byte{} { // a topic that was created again would look like the old one
		metadataVersion, err := s.ask.Newest(kmsg.Metadata)
		exists := s.ask.IsConfirmed(s.client.Topics.Known(part.Topic, part.TopicID))
		if metadataVersion >= ask.WithTopicIDs && !exists {
			return nil, sarama.ErrUnknownTopicOrPartition // the topic may be so new that the broker does not know it yet
		}
		if err == nil {
			s.report.skipBatch(p, i, ruleNeedsTopicIDs)
		}
		return nil, err
	}
	kb.Identity = s.cfg.Keys.Identity(rule, kb.TopicID)
	kb.Identity.Topic = topic
	suitsTopic, err := s.checkPolicy(p, kb)
	if !suitsTopic {
		return nil, err
	}
	kb.Identity.Sequences = true
	kb.Identity.Partition = part.Index
	kb.Identity.Shared = s.store.IsShared()
	raw := s.view.RecordsOf(i)
	if wire.SumBatch(raw) != part.Batch.CRC { // if records are skipped, no broker sees this checksum
		p.Batches[i].RespondLocally(step.Failure(wire.CorruptMessage))
		return nil, nil
	}
	compacted := false
	if rule != withoutIDs { // ask now, since an open batch must not wait
		compacted, _, err = s.policyOf(kb)
		if err != nil {
			return nil, err
		}
	}
	got, err := s.cfg.Keys.Read(s.client.Ctx, raw, rule, &kb.Identity, s.flush)
	if err != nil && !errors.Is(err, keyed.ErrUnreadable) {
		return nil, err
	}
	defer got.Batch.Release()
	if p.Group != nil {
		asWhole := s.prepareJoined(p, kb, &got)
		if !asWhole {
			return nil, nil
		}
	}
	if err != nil {
		if rule.RejectMissing || rule.RejectConflicts {
			s.rejectUnreadable(p, kb, err)
			return nil, nil
		}
		if part.Batch.ProducerID < 0 {
			s.report.skipRule(part, batchUnreadable)
			return nil, nil // the batch is too large, or the broker will refuse it
		}
		if part.Batch.RecordCount > records.MaxRecords {
			p.Batches[i].RespondLocally(step.Failure(wire.MessageTooLarge)) // some clients then split the batch
			return nil, nil
		}
		s.report.skipRule(part, batchUnreadable)
		// The batch still needs a slot, since the brokers don't know the client's sequence numbers.
		kb.Records = make([]keys.Record, part.Batch.RecordCount)
		return kb, nil
	}
	hasIDs := got.Declared != 0
	if !hasIDs && !p.Acks0 && s.waitsForStore() {
		return nil, errEarlierBatchRefused
	}
	if rule.RejectMissing {
		rejected := s.rejectMissing(p, kb, got.Lacking)
		if rejected {
			s.report.noticeLacking(part, rule, got.Lacking)
			return nil, nil
		}
	}
	decoded := got.Batch
	if rule.By == records.ByKey {
		kb.ValueDigests = decoded.Values(kb.Identity.Scope)
	}
	kb.Records = got.Records
	kb.OldestTimestamp = decoded.Oldest()
	if rule == withoutIDs {
		return kb, nil
	}
	s.readRecordKeys(kb, &got, compacted)
	kb.RetryCounters = decoded.Counters(&kb.Identity)
	s.report.noteLacking(p, kb, got.Lacking)
	if !hasIDs && part.Batch.ProducerID < 0 {
		s.markReplays(kb)
		return nil, nil // the batch is stamped like any other without a producer id
	}
	return kb, nil
}

var errEarlierBatchRefused = errors.New("earlier records with ids were refused, since the store is down")

// waitsForStore reports whether the connection's last claim has failed, and the store is still down. A batch without
// ids must not overtake the batches that were refused: the retry of an older value would undo a tombstone.
func (s *Step) waitsForStore() bool { return s.claimFailed && s.cfg.Keys.Stats().StoreDown }
