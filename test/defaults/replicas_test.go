package defaults

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// One of two partitions has too few replicas for two seconds. Its errors reach the producers, so the twin is the measure.
// Libraries that ask for less than acks=all get no such error from Kafka alone, and take no part.
func TestTooFewReplicas(t *testing.T) {
	onlyInFull(t)
	libraries := slices.DeleteFunc(chosen(t), func(l library) bool { return !l.waitsForReplicas() })
	replicas := func(all []*kafka.Broker, _ bool) [][]int32 {
		return [][]int32{{all[0].ID, all[1].ID}, {all[0].ID, all[2].ID}}
	}
	st := startStage(t, setting{libraries: libraries, brokers: 3, away: near, replicas: replicas})
	st.requireReplicas(t, "1")
	must(t, st.cluster.Brokers()[2].Stop())
	st.settle(t)
	st.play(t, situation{rounds: 8, strike: func(t *testing.T, pairs []*pair) {
		defer st.steadily(t, pairs, movingRate)()
		time.Sleep(margin)
		st.requireReplicas(t, "2")
		time.Sleep(2 * time.Second)
		st.requireReplicas(t, "1")
		time.Sleep(margin)
		st.advanceHighWatermarks(t, 1)
	}})
	st.recount(t)
	for _, p := range st.playing() {
		if longest := p.twin.waited(0, st.nextPhase()).longest; longest < time.Second {
			t.Errorf("no verdict: the fault has missed %s: with Kafka alone it has waited for %v at most", p.Name, longest)
		}
	}
}

// advanceHighWatermarks appends a filler to one partition of each topic.
//
// If Kafka appends a batch just as min.insync.replicas rises, the high watermark stays before it. A lower setting does
// not move it, only the next append does. Until then that producer's connection is stuck, with or without Oncegate.
func (st *stage) advanceHighWatermarks(t *testing.T, partition int32) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(st.cluster.Bootstrap()[0]), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite())
	must(t, err)
	defer client.Close()
	var fillers []*kgo.Record
	for topic := range st.sides() {
		fillers = append(fillers, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(fillerKey)})
	}
	ctx, cancel := context.WithTimeout(t.Context(), longest)
	defer cancel()
	must(t, client.ProduceSync(ctx, fillers...).FirstErr())
}

// requireReplicas sets min.insync.replicas for all topics.
func (st *stage) requireReplicas(t *testing.T, count string) {
	t.Helper()
	change := []kadm.AlterConfig{{Name: "min.insync.replicas", Value: &count}}
	eventually(t, "changing min.insync.replicas", func(ctx context.Context) error {
		answers, err := st.cluster.Admin().AlterTopicConfigs(ctx, change, slices.Collect(maps.Keys(st.sides()))...)
		if at := slices.IndexFunc(answers, func(a kadm.AlterConfigsResponse) bool { return a.Err != nil }); at >= 0 {
			return answers[at].Err
		}
		return err
	})
}
