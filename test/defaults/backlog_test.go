package defaults

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

const (
	quota = 200_000 // bytes a second, for each client id on each broker
	large = 1000    // bytes in a message of a backlog
	// rdkafkaQuota is for librdkafka. The 5 MB that it has on their way to a broker then take less
	// than the 60 s that it gives a request. With a few more in Oncegate, they take longer.
	rdkafkaQuota = 120_000
)

// Producers get far more messages at once than their quota lets through.
func TestBacklog(t *testing.T) {
	t.Parallel()
	// Twins have the same client id. Each has a broker of its own, or they would share a quota.
	st := startStage(t, setting{libraries: chosen(t), brokers: 2, replicas: func(all []*kafka.Broker, twin bool) [][]int32 {
		if twin {
			return [][]int32{{all[1].ID}}
		}
		return [][]int32{{all[0].ID}}
	}})
	st.setQuota(t)
	st.play(t, situation{rounds: 1, strike: st.backlog})
	st.recount(t)
}

func (st *stage) backlog(t *testing.T, pairs []*pair) {
	began := time.Now()
	for _, p := range pairs {
		st.hand(p, p.backlog, large)
	}
	behind := st.nextPhase()
	took := make(map[*side]time.Duration)
	// A timeout in the middle of a backlog can make it last much longer. That is for the referee to see.
	wait.For(longest, func() bool {
		for _, p := range pairs {
			for _, s := range p.sides() {
				if took[s] == 0 && s.recovered(behind, st.partitions) {
					took[s] = time.Since(began)
				}
			}
		}
		return len(took) == 2*len(pairs)
	})
	for _, p := range pairs {
		t.Logf("%-10s Oncegate: %.0f s; Kafka alone: %.0f s", p.Name, took[p.through].Seconds(), took[p.twin].Seconds())
		// Kafka lets the bytes of ten seconds through at once.
		if least := time.Duration(p.backlog*large/quota) * time.Second / 3; took[p.twin] > 0 && took[p.twin] < least {
			t.Fatalf("no verdict: the quota has missed %s: its backlog took less than %v", p.Name, least)
		}
	}
}

// setQuota returns when each broker has throttled a producer.
func (st *stage) setQuota(t *testing.T) {
	t.Helper()
	eventually(t, "setting the quota", func(ctx context.Context) error {
		answers, err := st.cluster.Admin().AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user"}}, // for kafka-go, which has no client id
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: quota}},
		}, {
			Entity: kadm.ClientQuotaEntity{{Type: "user"}, {Type: "client-id"}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: quota}},
		}, {
			Entity: kadm.ClientQuotaEntity{{Type: "user"}, {Type: "client-id", Name: new("rdkafka")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rdkafkaQuota}},
		}})
		if err != nil {
			return err
		}
		return errors.Join(answers[0].Err, answers[1].Err, answers[2].Err)
	})
	for _, b := range st.cluster.Brokers() {
		topic := fmt.Sprint("probe-", b.ID)
		st.createTopic(t, topic, [][]int32{{b.ID}})
		var probe throttles
		client := connect(t, st.cluster.Bootstrap(), kgo.ClientID("probe"), kgo.WithHooks(&probe), kgo.ProducerBatchCompression(kgo.NoCompression()))
		eventually(t, fmt.Sprint("the quota on ", b), func(ctx context.Context) error {
			err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: make([]byte, 4*quota)}).FirstErr()
			if !probe.seen.Load() {
				return errors.Join(err, errors.New("no answer tells of a throttle"))
			}
			return nil
		})
	}
}

// throttles notices when a broker throttles a client.
type throttles struct{ seen atomic.Bool }

func (h *throttles) OnBrokerThrottle(kgo.BrokerMetadata, time.Duration, bool) { h.seen.Store(true) }
