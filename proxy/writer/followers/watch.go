package followers

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/leaders"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

const (
	checkEach    = time.Second
	checkTimeout = 3 * time.Second // for one topic at one leader
	checksAtOnce = 8               // each needs a connection
)

// Watch removes each partition whose followers have caught up. It runs until ctx ends.
func (t *Table) Watch(ctx context.Context, cluster kafkalog.Cluster, client *kafkalog.LeaderClient) {
	ticker := time.NewTicker(checkEach)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		var checks errgroup.Group
		checks.SetLimit(checksAtOnce)
		for at, partitions := range t.list() {
			checks.Go(func() error {
				t.judge(at, partitions, ask(ctx, cluster.Leaders(), client, at, partitions))
				return nil
			})
		}
		_ = checks.Wait()
	}
}

// sighting is what the brokers say of a partition.
type sighting struct {
	isReplaced    bool
	highWatermark int64
}

// ask returns what the brokers say of some partitions. One is missing after an error.
func ask(ctx context.Context, brokers kafkalog.Brokers, client *kafkalog.LeaderClient, at Leader, partitions []int32) map[int32]sighting {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	// A leader that is cut off from the other brokers looks as if its followers hung, and goes on naming itself.
	topic, _ := brokers.LookUp(ctx, leaders.Question{Topic: at.Topic, ID: at.TopicID, NeedsWitness: true})
	seen, byAddr := make(map[int32]sighting), make(map[string][]int32)
	for _, partition := range partitions {
		switch addr := topic.AddrOf(partition); {
		case addr == "":
		case at.Node >= 0 && topic.Leaders[partition].ID != at.Node:
			seen[partition] = sighting{isReplaced: true}
		default:
			byAddr[addr] = append(byAddr[addr], partition)
		}
	}
	for addr, led := range byAddr {
		_ = kafkalog.RunAt(ctx, client, brokers, at.Topic, addr, func(log *kafkalog.Reader) error {
			answers, err := kafkalog.ListOffsets(ctx, log, kafkalog.AsConsumer, kafkalog.Newest, led)
			for partition, a := range answers {
				if a.Code == wire.None {
					seen[partition] = sighting{highWatermark: a.Offset}
				}
			}
			return err
		})
	}
	return seen
}
