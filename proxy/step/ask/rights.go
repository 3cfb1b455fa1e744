package ask

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// Oncegate answers some batches itself, and no broker checks who has sent those. So it asks whether the
// connection's user may write. A Metadata response lists the user's rights (KIP-430). Not every service
// lists them, or lists them correctly. So Oncegate refuses a batch only after the broker has refused a Produce request.

// right is what the broker has last said about an operation on a topic.
type right uint8

const (
	unknown right = iota
	granted
	unlisted // the user's rights lack it
)

// rights lists the operations that a user may do, one bit for each.
type rights int32

// to returns the right to an operation. A user who gets a list may always describe the topic. So a list
// without DESCRIBE is not valid, and says nothing.
func (operations rights) to(op kmsg.ACLOperation) right {
	switch {
	case operations < 0 || operations&(1<<kmsg.ACLOperationDescribe) == 0:
		return unknown
	case operations&(1<<op) == 0:
		return unlisted
	}
	return granted
}

// access is what the connection's user may do with a topic.
type access struct{ write, read right }

// noteRights records the list of rights for the topic with this handle.
func (b *Broker) noteRights(topic uint32, all rights) {
	if b.rights == nil || len(b.rights) >= 2*MaxConfirmed {
		b.rights = make(map[uint32]access)
	}
	b.rights[topic] = access{all.to(kmsg.ACLOperationWrite), all.to(kmsg.ACLOperationRead)}
	if !b.client.SASLPassthrough.Load() {
		b.client.Topics.NoteReadable(topic, b.rights[topic].read == granted)
	}
}

// ListsRead reports whether the broker has listed the user's rights for a batch's topic, and READ is among them.
func (b *Broker) ListsRead(part *wire.ProducePartition) bool {
	return b.rights[b.client.Topics.Known(part.Topic, part.TopicID)].read == granted
}

// LacksRead reports whether the broker has listed the user's rights for a batch's topic, and READ is not among them.
func (b *Broker) LacksRead(part *wire.ProducePartition) bool {
	return b.rights[b.client.Topics.Known(part.Topic, part.TopicID)].read == unlisted
}

// Refusal is the error with which the broker answers every batch of this connection for a partition.
type Refusal int16

// Forbidden means that the user may not write to the topic.
const Forbidden = Refusal(wire.TopicAuthorizationFailed)

func (r Refusal) Error() string {
	return fmt.Sprintf("the broker takes no batch: %v", sarama.KError(r))
}

// Doubt makes the next call of MayWrite ask the broker for the user's rights again. Any goroutine may call it.
func (b *Broker) Doubt() { b.doubts.Store(true) }

// MayWrite calls Verify, unless the broker has granted the right in this connection before.
func (b *Broker) MayWrite(part *wire.ProducePartition) error {
	if b.doubts.Load() {
		b.doubts.Store(false)
		clear(b.rights)
		b.DoubtTopics()
	}
	if topic := b.client.Topics.Known(part.Topic, part.TopicID); b.rights[topic].write == granted && b.IsConfirmed(topic) {
		return nil
	}
	return b.Verify(part)
}

// Verify asks for the id of a batch's topic as Reconfirm does, and whether the connection's user may write
// to it. If not, the error is a Refusal. If the broker lists no rights, Verify assumes that Oncegate's
// own user may write.
func (b *Broker) Verify(part *wire.ProducePartition) error {
	err := b.Reconfirm(part)
	topic := b.client.Topics.Known(part.Topic, part.TopicID)
	switch r := b.rights[topic].write; {
	case errors.Is(err, sarama.ErrTopicAuthorizationFailed):
		delete(b.rights, topic)
	case err != nil, r == granted, r == unknown && !b.client.SASLPassthrough.Load():
		return err
	}
	refused := b.TryWriting(part)
	if refused != nil || err != nil {
		return cmp.Or(refused, err)
	}
	if known, ok := b.rights[topic]; ok {
		b.rights[topic] = access{granted, known.read}
	}
	return nil
}

// TryWriting sends a Produce request without records to a batch's partition. A broker checks the right first, and then
// complains that the batch is missing. Any other error is returned as a Refusal.
func (b *Broker) TryWriting(part *wire.ProducePartition) error {
	const byName = 7 // all brokers that have topic ids know this version, or a newer one
	req := &kmsg.ProduceRequest{Version: byName, Acks: -1, TimeoutMillis: step.RaisedTimeout}
	if len(part.Topic) == 0 {
		req.Version = wire.ProduceByID
	}
	nothing := []kmsg.ProduceRequestTopicPartition{{Partition: part.Index, Records: []byte{}}}
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: string(part.Topic), TopicID: part.TopicID, Partitions: nothing}}
	resp, err := kafkalog.Produced(b.Send(req))
	if err != nil {
		return err
	}
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != wire.None && produceerr.OfCode(code).Cause != produceerr.Records {
		return Refusal(code)
	}
	return nil
}
