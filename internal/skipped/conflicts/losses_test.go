package conflicts

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/wait"
)

const topic = "payments"

// stage has a study, and a topic with the ids 0 to 2 at these offsets.
type stage struct {
	Study
	from   counts.Messages
	broker *kfake.Cluster
	logs   *observer.ObservedLogs
}

func valueOf(id int) []byte { return fmt.Appendf(nil, `{"id":%d}`, id) }

func newStage(t *testing.T) *stage {
	s := &stage{broker: fake.Start(t, kfake.SeedTopics(1, topic))}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.broker.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for id := range 3 {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: valueOf(id)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	core, logs := observer.New(zap.InfoLevel)
	s.Cluster, s.Log, s.logs = audited.Upstream(t, s.broker), zap.New(core), logs
	t.Cleanup(s.Start(&s.from))
	return s
}

// offer waits until a repeat is counted.
func (s *stage) offer(t *testing.T, sample counts.Sample, id int, offset int64) {
	sample.Topic, sample.Identity, sample.Skips = topic, "json:id", []counts.Skip{{Offset: offset}}
	s.from.RepeatSamples.Offer(batches.Of(batches.Plain(), kmsg.Record{Value: valueOf(id)}), func() counts.Sample { return sample })
	wait.Until(t, "it is counted", func() bool {
		_, isCounted := s.Repeats()[sample.RuleTopic]
		return isCounted
	})
}

func TestOnlyALostOriginalIsAnAlarm(t *testing.T) {
	t.Parallel()
	type change = func(*stage, *counts.Sample)
	for name, c := range map[string]struct {
		id     int
		offset int64
		alarms int
		change change
	}{
		"it is there":           {id: 1, offset: 1},
		"its offset is unknown": {id: 7, offset: -1},
		"at the end":            {id: 7, offset: 3, alarms: 1},
		"beyond the end":        {id: 7, offset: 7, alarms: 1},
		"another id":            {id: 7, offset: 1, alarms: 1},
		"only observed":         {id: 7, offset: 1, change: func(_ *stage, s *counts.Sample) { s.IsObserved = true }},
		"a new topic":           {id: 7, offset: 1, change: func(_ *stage, s *counts.Sample) { s.TopicID[0]++ }},
		"retention":             {id: 0, offset: 0, change: func(s *stage, _ *counts.Sample) { s.broker.DeleteRecords(topic, 0, 2) }},
		"a failed read":         {id: 1, offset: 1, change: refuseFetches},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			sample := counts.Sample{TopicID: s.broker.TopicInfo(topic).TopicID}
			if c.change != nil {
				c.change(s, &sample)
			}
			s.offer(t, sample, c.id, c.offset)
			sample.Rule = "the next sample begins when the first is finished"
			s.offer(t, sample, 0, -1)
			if got := s.logs.FilterMessage(notice.LogWentBack.Text).Len(); got != c.alarms {
				t.Errorf("%d alarms, want %d", got, c.alarms)
			}
		})
	}
}

func refuseFetches(s *stage, _ *counts.Sample) {
	s.broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		s.broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: topic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: wire.TopicAuthorizationFailed}}}}
		return resp, nil, true
	})
}
