package kafka

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/process"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// AwaitStored waits until consumers see all that was sent to a topic. That includes the requests of
// clients that have gone without their answers.
func (c *Cluster) AwaitStored(tb testing.TB, topic string) {
	tb.Helper()
	for _, b := range c.brokers {
		b.awaitDeserted(tb)
	}
	c.AwaitInSync(tb, topic)
	c.awaitTopic(tb, topic, "consumers see its whole log", func(ctx context.Context) (bool, error) {
		written, err := c.ends(ctx, topic, asDebugger)
		if err != nil {
			return false, err
		}
		visible, err := c.ends(ctx, topic, asConsumer)
		return slices.Equal(written, visible), err
	})
}

// awaitDeserted waits until the broker has closed the connections that their clients have closed by
// now. It does that after their last request. A consumer's last request can take as long as the
// consumer allows, so tests set a short time for that.
func (b *Broker) awaitDeserted(tb testing.TB) {
	tb.Helper()
	if !b.Running() {
		return
	}
	pid := b.last().PID()
	left := process.Deserted(pid)
	if !wait.For(wait.Limit, func() bool {
		if len(left) > 0 {
			now := process.Deserted(pid)
			left = slices.DeleteFunc(left, func(inode string) bool { return !slices.Contains(now, inode) })
		}
		return len(left) == 0
	}) {
		// No request takes so long. These are connections that the broker has opened, and doesn't use.
		tb.Logf("%v keeps %d sockets whose other side has gone", b, len(left))
	}
}

// With these replica ids, ListOffsets returns the high watermark, or the end of the leader's log.
const asConsumer, asDebugger = -1, -2

// ends returns the last offset of each partition of a topic.
func (c *Cluster) ends(ctx context.Context, topic string, replica int32) ([]int64, error) {
	t, err := c.describe(ctx, anyBroker, topic)
	if err != nil {
		return nil, err
	}
	asked := kmsg.NewListOffsetsRequestTopic()
	asked.Topic = topic
	for _, p := range t.Partitions {
		last := kmsg.NewListOffsetsRequestTopicPartition()
		last.Partition, last.Timestamp = p.Partition, -1
		asked.Partitions = append(asked.Partitions, last)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.Topics = replica, []kmsg.ListOffsetsRequestTopic{asked}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	ends := make([]int64, len(t.Partitions))
	for _, told := range resp.Topics {
		for _, p := range told.Partitions {
			ends[p.Partition], err = p.Offset, errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return ends, err
}
