package deadletter

import (
	"errors"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/leaders"
)

// silentAfter is the time without a response after which a producer asks whether that broker still leads.
const silentAfter = time.Second

// followLeaders asks for the leaders after a failure, and while one is silent. It runs while messages wait.
func (p *Producer) followLeaders() {
	var pauses backoff.Pauses
	for p.life.Err() == nil {
		select {
		case <-p.trouble:
			pauses.Wait(p.life, time.Time{})
		case <-time.After(silentAfter):
			pauses = backoff.Pauses{}
		case <-p.life.Done():
		}
		isOver, mustAsk := p.review()
		if isOver {
			return
		}
		if mustAsk {
			found, err := p.brokers.LookUp(p.life, leaders.Question{Topic: p.topic, NeedsWitness: true})
			p.change(func() { p.takeLeaders(found, err) })
		}
	}
}

// review fails the calls that have waited too long, and says what followLeaders does next.
func (p *Producer) review() (isOver, mustAsk bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outbox.Expire(p.now(), errSilent)
	p.isFollowing = !p.outbox.IsEmpty()
	mustAsk = p.outbox.SeeksLeaders()
	for _, f := range p.flights {
		mustAsk = mustAsk || f.isSilent()
	}
	return !p.isFollowing, mustAsk
}

// takeLeaders takes the result of a lookup. If no broker has answered, the known leaders are tried again. The caller holds p.mu.
func (p *Producer) takeLeaders(found leaders.Topic, err error) {
	switch {
	case errors.Is(err, sarama.ErrUnknownTopicOrPartition), kafkalog.IsFinal(err):
		p.outbox.FailAll(err)
	case err != nil:
	case len(found.Leaders) < p.partitions: // the topic was created again
		p.outbox.FailAll(sarama.ErrUnknownTopicOrPartition)
	default:
		p.leaders = found
	}
	p.outbox.SetLeaders(p.leaders.AddrOf, sarama.ErrLeaderNotAvailable)
	for _, f := range p.flights {
		if f.isSilent() && p.outbox.HasMoved(f.Request) { // a former leader that hangs would never answer
			f.cancel()
		}
	}
}
