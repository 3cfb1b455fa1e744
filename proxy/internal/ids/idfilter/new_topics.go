package idfilter

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/upstream"
)

// This file finds out whether a topic is empty; see idtable.Keys.MeetTopic.

// emptyTimeout is how long a topic's first batch waits for the leaders of the other partitions.
const emptyTimeout = 2 * time.Second

var errNotEmpty = errors.New("the topic has records")

// isTopicEmpty reports whether all partitions of the job's topic certainly end at offset 0. The job must have a slot.
func (j *job) isTopicEmpty() bool {
	if j.kb.NewSlot.From > 0 || j.login.IsPassthrough() { // without a login of its own, Oncegate can't ask other brokers
		return false
	}
	ctx, cancel := context.WithTimeout(j.ctx, emptyTimeout)
	defer cancel()
	var pauses backoff.Pauses
	for { // the leaders of a new topic take a moment
		err := j.checkEnds(ctx)
		if err == nil {
			return true
		}
		if err == errNotEmpty || kafkalog.IsFinal(err) || !pauses.Wait(ctx, time.Time{}) {
			return false
		}
	}
}

// checkEnds asks each leader of the job's topic for its end offsets. It returns nil if all are 0.
func (j *job) checkEnds(ctx context.Context) error {
	resp, err := j.w.Ask(ctx, upstream.AboutTopics(ask.WithTopicIDs, []string{j.kb.Topic}))
	if err != nil {
		return err
	}
	topics := resp.(*kmsg.MetadataResponse).Topics
	if len(topics) != 1 || topics[0].TopicID != j.kb.TopicID || len(topics[0].Partitions) == 0 {
		return ask.ErrNoTopic
	}
	byLeader := make(map[int32][]int32)
	for _, p := range topics[0].Partitions {
		byLeader[p.Leader] = append(byLeader[p.Leader], p.Partition)
	}
	asking, ctx := errgroup.WithContext(ctx)
	for _, indexes := range byLeader {
		asking.Go(func() error {
			return j.cfg.Leaders.Log(j.cfg.Cluster, j.kb.Topic, indexes[0]).Run(ctx, func(log *kafkalog.Reader) error {
				resp, err := log.Ask(ctx, kafkalog.ListOffsetsRequest(j.kb.Topic, kafkalog.AsConsumer, kafkalog.Newest, indexes...))
				if err != nil {
					return err
				}
				return checkAllZero(resp.(*kmsg.ListOffsetsResponse), len(indexes))
			})
		})
	}
	return asking.Wait()
}

// checkAllZero returns nil if a response has the offset 0 for so many partitions.
func checkAllZero(resp *kmsg.ListOffsetsResponse, partitions int) error {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kafkaerr.FromCode(p.ErrorCode); err != nil {
				return err
			}
			if p.Offset != 0 {
				return errNotEmpty
			}
			partitions--
		}
	}
	if partitions != 0 {
		return sarama.ErrIncompleteResponse
	}
	return nil
}
