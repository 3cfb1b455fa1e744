package ask

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// NOT_LEADER_OR_FOLLOWER does not prove that a batch is not stored. So each batch that gets it may cost a producer id,
// and its retry has to be resolved. Oncegate therefore sends no more batches of that partition to this broker. The
// batches that have arrived by then get the same error at once, so that their client can retry them all in order.
// For later batches, Oncegate asks the broker first. A batch that is never sent leaves nothing in doubt.
//
// A broker often hands over many partitions at once. So after such an error, Oncegate also asks once about the others,
// unless the client shows that it has new metadata. It does not ask if the error names the next leader (KIP-951). The
// client then retries there soon, and the errors for its other batches must not wait for a further round trip.

// formerLeader holds the partitions that the broker may no longer lead.
type formerLeader struct {
	any             atomic.Bool
	mayHaveLostMore atomic.Bool // a partition was added since the broker was last asked

	// Only the goroutine that reads the requests uses these.
	askedIn    uint64 // the round in which the broker was last asked
	sendsAhead bool   // a request has arrived while Oncegate was asking

	mu sync.Mutex
	// until has the last step.Client.Round in which the broker's error still applies. That is the round of the
	// requests that had arrived when the error came.
	until map[topics.Partition]uint64
}

// maxMoved is how many such partitions a connection remembers.
const maxMoved = 10_000

// DoubtLeader records that the broker has answered a batch with NOT_LEADER_OR_FOLLOWER. Any goroutine may call it.
// It must be called before the client gets that response.
func (b *Broker) DoubtLeader(at topics.Partition, hasHint bool) {
	round := b.client.Round.Load()
	hasUnread := b.conn.HasUnread()
	if hasUnread {
		round++
	}
	b.client.Topics.WithLog(at, func(l *topics.Log) { topics.SetMoving(l, true) })
	f := &b.former
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.until == nil || len(f.until) >= maxMoved {
		f.until = make(map[topics.Partition]uint64)
	}
	switch _, wasDoubted := f.until[at]; {
	case wasDoubted:
	case !hasHint:
		f.mayHaveLostMore.Store(true)
	case hasUnread && b.client.HadBacklog.Load():
		b.client.LeaderHints.Add(1)
	}
	f.until[at] = round
	f.any.Store(true)
}

// HasMoved reports whether the broker says that it does not lead a batch's partition. It asks only after
// DoubtLeader.
func (b *Broker) HasMoved(part *wire.ProducePartition) bool {
	f := &b.former
	if !f.any.Load() {
		return false
	}
	at := topics.Partition{Topic: b.client.Topics.Known(part.Topic, part.TopicID), Index: part.Index}
	until, doubted := f.lookUp(at)
	mustAsk := doubted && until < b.client.Round.Load()
	if !doubted && f.mayHaveLostMore.Load() {
		// If the partition comes from another broker, the client knows the new leaders.
		b.client.Topics.WithLog(at, func(l *topics.Log) { mustAsk = !topics.IsMoving(l) })
		f.mayHaveLostMore.Store(mustAsk)
	}
	if mustAsk {
		b.askDoubted()
		_, doubted = f.lookUp(at)
	}
	return doubted
}

// HasJustMoved is HasMoved without a request to the broker. It is for a batch that has passed HasMoved, since the
// error for an earlier one may have come meanwhile.
func (b *Broker) HasJustMoved(at topics.Partition) bool {
	if !b.former.any.Load() || b.view.Acks == 0 {
		return false
	}
	until, doubted := b.former.lookUp(at)
	return doubted && until >= b.client.Round.Load()
}

func (f *formerLeader) lookUp(at topics.Partition) (until uint64, doubted bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	until, doubted = f.until[at]
	return until, doubted
}

// askDoubted asks the broker which partitions it leads. Only those that get NOT_LEADER_OR_FOLLOWER stay doubted.
func (b *Broker) askDoubted() {
	f := &b.former
	all := b.partitionsToAsk()
	offsets := b.LogStarts(all)
	f.mayHaveLostMore.Store(false)
	round := b.client.Round.Load()
	f.askedIn = round
	if b.conn.HasMore() {
		f.sendsAhead = true
		round++
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, at := range all {
		if offsets[at].ErrorCode == wire.NotLeaderOrFollower {
			f.until[at] = round
		} else {
			delete(f.until, at)
		}
	}
	f.any.Store(len(f.until) > 0)
}

// partitionsToAsk returns the partitions of the current request. For a client with several requests in flight, it adds
// all doubted ones, so that these requests need not ask one by one. After a new error, it adds all that the broker was
// known to lead in the request's topics. It may list a partition twice.
func (b *Broker) partitionsToAsk() (all []topics.Partition) {
	f := &b.former
	if f.sendsAhead || f.askedIn == b.client.Round.Load() {
		f.mu.Lock()
		all = slices.Collect(maps.Keys(f.until))
		f.mu.Unlock()
	}
	for i := range b.view.Partitions {
		part := &b.view.Partitions[i]
		topic := b.client.Topics.Known(part.Topic, part.TopicID)
		all = append(all, topics.Partition{Topic: topic, Index: part.Index})
		isNextTopic := i == 0 || part.TopicIndex != b.view.Partitions[i-1].TopicIndex
		if !isNextTopic || !f.mayHaveLostMore.Load() {
			continue
		}
		for _, index := range b.LedBy(b.client.Endpoint.Node, b.client.Topics.NameOf(topic)) {
			all = append(all, topics.Partition{Topic: topic, Index: index})
		}
	}
	return all
}

// LedBy returns the partitions of a topic that a broker leads, according to the last metadata.
func (b *Broker) LedBy(broker int32, topic string) (indexes []int32) {
	for index := int32(0); ; index++ {
		leader, exists := b.cfg.Cluster.Leader(topic, index)
		if !exists {
			return indexes
		}
		if leader == broker {
			indexes = append(indexes, index)
		}
	}
}
