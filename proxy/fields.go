package proxy

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/topics"
)

// A broker answers the batch that it got. That may be shorter than the client's, or a duplicate that
// the client never sent. The client gets each field as the broker would have set it for its batch.

// sentAs says how a batch went upstream.
type sentAs struct {
	to      topics.Partition // zero if Oncegate does not follow the batch
	stamped bool             // with a producer id of Oncegate's
	once    bool             // as far as Oncegate knows, the broker has not seen its sequences before
	written []int            // the indexes of the records that were sent; nil for all, or if no record is blamed
}

// howSent returns how batch i was sent. It must be called before the batch is settled.
func (s *answers) howSent(p *pending, i int, told *wire.ProduceResponsePartition) (sent sentAs) {
	b := &p.batches[i]
	sent.once = !p.resent && !b.retry
	switch b.fate {
	case fateTracked:
		sent.to = topics.Partition{Topic: b.tracked.Key.Topic, Index: b.partition}
		return sent
	case fateKeyed:
		kb := p.stamps[i].keyed
		sent.once = sent.once && kb.Verdict.Claim.Slot == kb.Mine
		if told.BlamesRecords && len(kb.Verdict.Write) < len(kb.Records) {
			sent.written = slices.Clone(kb.Verdict.Write)
		}
	case fateStamped:
		if told.BlamesRecords {
			s.mu.Lock()
			sent.written = indexesOf(p.stamps[i].Claims, false)
			s.mu.Unlock()
		}
	default:
		return sent
	}
	sent.to, sent.stamped = topics.Partition{Topic: p.stamps[i].Place.Topic, Index: b.partition}, true
	return sent
}

// indexesOf returns the indexes of the records that are claimed, or of those that are not.
func indexesOf(claims []stamp.Claim, claimed bool) (all []int) {
	for at, c := range claims {
		if (c.Copy != nil) == claimed {
			all = append(all, at)
		}
	}
	return all
}

// setFields completes the answer for batch i once it is settled. told is its part of the broker's
// answer.
func (s *answers) setFields(p *pending, i int, sent sentAs, told *wire.ProduceResponsePartition, answer []byte) {
	b := &p.batches[i]
	if sent.to.Topic == 0 {
		return
	}
	a := wire.PartitionAnswer{ErrorCode: told.ErrorCode, BaseOffset: told.BaseOffset, LogAppendTime: told.LogAppendTime, LogStartOffset: told.LogStartOffset}
	asTold := a
	if b.own {
		a.ErrorCode, a.BaseOffset = b.answer.ErrorCode, b.answer.BaseOffset
	}
	switch {
	case a.ErrorCode == codeNone:
		s.setLogFields(p, i, sent, told, &a)
	case b.own:
		a.LogAppendTime = unknownTimestamp
	case sent.written != nil:
		if part, err := told.Decode(p.version, answer[frame.LengthPrefix:]); err == nil {
			a = wire.Refused(part, sent.written)
		}
	}
	if !b.own && a == asTold {
		return
	}
	if a.Details == nil && told.Tagged {
		if part, err := told.Decode(p.version, answer[frame.LengthPrefix:]); err == nil {
			part.ErrorRecords, part.ErrorMessage = nil, nil // they are about an error that the client does not get
			a.Details = &wire.Details{Partition: &part}
		}
	}
	b.own, b.answer = true, a
}

// withLogStart is the first Produce version whose answer has the log start offset.
const withLogStart = 5

// setLogFields learns from a success, and corrects its log append time and log start offset.
func (s *answers) setLogFields(p *pending, i int, sent sentAs, told *wire.ProduceResponsePartition, a *wire.PartitionAnswer) {
	stored, hasStart := told.ErrorCode == codeNone, p.version >= withLogStart
	// Without idempotence upstream, a success that lacks the log start is Oncegate's own.
	appended := sent.once && stored && (!hasStart || told.LogStartOffset >= 0)
	s.topics.WithLog(sent.to, func(l *topics.Log) {
		if told.LogStartOffset >= 0 && stored {
			l.Start, l.StartAt = told.LogStartOffset, s.proxy.seconds()
		} else if hasStart && told.LogStartOffset < 0 {
			a.LogStartOffset = l.Start
		}
		switch {
		case appended && a.LogAppendTime < 0:
			l.Clock = topics.Producers
		case appended:
			l.Clock = topics.Brokers
			l.Appended(told.BaseOffset, a.LogAppendTime)
		case a.LogAppendTime < 0:
			if l.Clock == topics.Brokers {
				a.LogAppendTime = l.TimeOf(a.BaseOffset)
			}
		// For a duplicate, Kafka tells the newest timestamp of the original, whoever has set it.
		// This client has sent no sequences, so its batch is no duplicate.
		case sent.stamped && (l.Clock == topics.Producers || l.Clock == topics.UnknownClock && a.LogAppendTime == s.newestTime(p, i)):
			a.LogAppendTime = unknownTimestamp
		default:
			l.Appended(told.BaseOffset, a.LogAppendTime)
		}
	})
}

// newestTime returns the newest timestamp that the client has given a record in the slot of batch i.
func (s *answers) newestTime(p *pending, i int) int64 {
	newest := int64(unknownTimestamp)
	if st := &p.stamps[i]; st.Refilled() {
		for _, r := range st.Copy.Records {
			newest = max(newest, r.Time)
		}
	} else if s.asked.Peek(p.request[frame.LengthPrefix:]) == nil {
		newest = s.asked.Partitions[i].Batch.MaxTimestamp
	}
	return newest
}

// refusedInSlot returns the client's answer if the broker has refused the claimed records of its
// batch in a request of Oncegate's own.
func refusedInSlot(r *kmsg.ProduceResponse, claims []stamp.Claim) wire.PartitionAnswer {
	a := wire.Refused(r.Topics[0].Partitions[0], indexesOf(claims, true))
	a.Details.Brokers, a.Details.ThrottleMillis = r.Brokers, r.ThrottleMillis
	return a
}
