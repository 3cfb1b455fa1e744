package conflicts

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// Kafka can lose acknowledged records, by an unclean election or a restored disk. Their ids stay known, so their replay is
// skipped. This file notices that.

const (
	// secondLookAfter lets a broker learn that it no longer leads. Until then, it tells an end that is too early.
	secondLookAfter = 3 * time.Second
	lossLoggedEach  = time.Minute
)

// checkLosses warns if Kafka has lost one of a sample's originals.
func (s *Study) checkLosses(ctx context.Context, e *examination) {
	s.mu.Lock()
	isLogged := time.Since(s.lossAt[e.Topic]) < lossLoggedEach
	s.mu.Unlock()
	if isLogged || e.IsObserved {
		return
	}
	asked := make(map[int32]bool)
	for _, p := range slices.Backward(e.pairs) {
		if p.place != noRecord && p.place != otherID || asked[p.Partition] {
			continue
		}
		asked[p.Partition] = true
		if e.staysLost(ctx, p) {
			if s.OnLoss != nil { // before the warning, upon which people replay
				s.OnLoss(e.TopicID)
			}
			s.logLoss(e.Topic, p)
			return
		}
	}
}

func (s *Study) logLoss(topic string, p *pair) {
	notice.LogWentBack.Log(s.Log, zap.String("topic", topic), zap.String("remedy", notice.LogWentBack.Remedy),
		zap.Error(fmt.Errorf("a message was skipped as a repeat of %d/%d, but its id is no longer there", p.Partition, p.Offset)))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lossAt[topic] = time.Now()
}

func (e *examination) staysLost(ctx context.Context, p *pair) bool {
	if isLost := e.isLost(ctx, p); !isLost || p.place == otherID {
		return isLost
	}
	select {
	case <-time.After(secondLookAfter):
	case <-ctx.Done():
	}
	e.study.Cluster.Leaders().SetStale(e.Topic)
	p.place = notAsked
	e.readOnce(ctx, []*pair{p}) // new records may have reached its offset
	return e.isLost(ctx, p)
}

// isLost reports whether the leader confirms that an original is not in its log.
func (e *examination) isLost(ctx context.Context, p *pair) (isLost bool) {
	err := e.study.client.Log(e.study.Cluster, e.Topic, p.Partition).Run(ctx, func(log *kafkalog.Reader) error {
		end, err := log.End(ctx)
		if err != nil {
			return err
		}
		// The topic may have been created again since the sample was taken.
		const withTopicIDs = 10
		resp, err := log.Ask(ctx, &kmsg.MetadataRequest{Version: withTopicIDs, Topics: []kmsg.MetadataRequestTopic{{Topic: &e.Topic}}})
		if err != nil {
			return err
		}
		topics := resp.(*kmsg.MetadataResponse).Topics
		isSameTopic := len(topics) == 1 && topics[0].TopicID == e.TopicID
		isLost = isSameTopic && (p.place == otherID || 0 <= end && end <= p.Offset)
		return nil
	})
	return isLost && err == nil
}
