package ask

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/upstream"
)

// slowLease is more than a broker needs for a producer id, even after its start.
const slowLease = 5 * time.Second

// Lease gets a producer id for the current request. It waits for one as long as the client does, since an error would
// let newer batches overtake this one. After GiveUp, it closes the connection, as Kafka would.
func (b *Broker) Lease() (l writer.Lease, err error) {
	if b.client.SASLPassthrough.Load() {
		return b.leaseWithLogin()
	}
	deadline := time.Now().Add(b.cfg.GiveUp)
	var pauses backoff.Pauses
	b.conn.Flush()
	warn := b.warnerOfLease()
	defer time.AfterFunc(slowLease, func() { warn(notice.ProducerIDAwaited, nil) }).Stop()
	for {
		l.ID, l.Epoch, err = b.cfg.Cluster.LeaseProducerID(b.client.Topics.ClusterID())
		switch {
		case errors.Is(err, upstream.ErrOtherCluster) || !b.client.SameCluster(): // the client has to connect again
			b.conn.Kill()
			return l, b.client.Ctx.Err()
		case errors.Is(err, upstream.ErrNoProducerIDs):
			b.NoteUnstampable(err)
			return l, ErrUnstampable
		case err == nil || b.client.Ctx.Err() != nil:
			return l, err
		}
		b.client.Log().Debug("no producer id yet", zap.Error(err))
		if b.client.Disconnected.Load() && b.view.Acks != 0 || !pauses.Wait(b.client.Ctx, deadline) {
			warn(notice.NoProducerID, err)
			b.conn.FlushResponses()
			b.conn.Kill()
			return l, err
		}
	}
}

// warnerOfLease returns a function that gives a notice about the current request. Any goroutine may call it.
func (b *Broker) warnerOfLease() func(*notice.Kind, error) {
	topic, partition := "", int32(0)
	if len(b.view.Partitions) > 0 {
		part := &b.view.Partitions[0]
		topic, partition = b.client.Topics.Name(part.Topic[:min(len(part.Topic), wire.MaxTopicName)], part.TopicID), part.Index
	}
	return func(kind *notice.Kind, err error) {
		kind.Log(b.client.Log(), zap.Error(err))
		b.client.NoteUnanswered(topic, partition, b.cfg.GiveUp)
	}
}

// leaseWithLogin gets a producer id over the connection of a client that logs in itself.
func (b *Broker) leaseWithLogin() (l writer.Lease, err error) {
	if err := b.CheckForStamps(); err != nil {
		return l, err
	}
	for i := 0; i < len(b.view.Partitions) && l.KnownTopic == 0; i++ {
		part := &b.view.Partitions[i]
		if handle := b.client.Topics.Known(part.Topic, part.TopicID); b.IsConfirmed(handle) {
			l.KnownTopic = handle
		}
	}
	if b.Unstampable() || l.KnownTopic == 0 { // a broker that doesn't know the topics will refuse the batches
		return l, ErrUnstampable
	}
	l.ID, l.Epoch, err = b.ProducerID()
	return l, err
}
