package deadletter

import (
	"maps"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
)

// Written counts the messages that a producer has sent.
type Written struct {
	Stored  int
	InDoubt int // they have no acknowledgement, but may be stored, now or later
}

// Written is exact only for an idempotent producer, which sends a batch again unchanged.
func (p *Producer) Written() Written {
	p.mu.Lock()
	defer p.mu.Unlock()
	inDoubt := maps.Clone(p.inDoubt)
	for _, f := range p.flights {
		for _, b := range f.Batches {
			inDoubt[b.Partition] = len(b.Messages)
		}
	}
	w := Written{Stored: p.storedCount}
	for _, count := range inDoubt {
		w.InDoubt += count
	}
	return w
}

// count takes the result of a batch. A refusal leaves an earlier attempt in doubt. The caller holds p.mu.
func (p *Producer) count(partition int32, messages int, answer kafkalog.Answer, isAnswered bool) {
	switch outcome := produceerr.OfCode(answer.Code).Outcome; {
	case isAnswered && outcome == produceerr.Stored:
		p.storedCount += messages
		delete(p.inDoubt, partition)
	case !isAnswered || outcome != produceerr.Refused:
		p.inDoubt[partition] = messages
	}
}
