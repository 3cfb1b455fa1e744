package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// hanging is a Kafka with one broker, and an Oncegate in front of it. The connections
// between them can lose their other end without notice, as when a machine fails.
type hanging struct {
	*kafka.Cluster
	t    *testing.T
	gate *oncegate
	hop  *faults.Proxy
}

func newHanging(t *testing.T) *hanging {
	t.Helper()
	h := &hanging{Cluster: kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1}), t: t}
	h.CreateTopic(t, "orders", 1, nil)
	port := h.Broker(1).Port(kafka.Faulty)
	var err error
	h.hop, err = faults.Listen(fmt.Sprintf("%s:%d", kafka.FaultyHost, port), fmt.Sprintf("127.0.0.1:%d", port), new(faults.Plan))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.hop.Close)
	h.gate = startOncegate(t, h.FaultyBootstrap(), "127.0.0.1")
	ask(t, h.gate.at(t, 1), kmsg.NewPtrApiVersionsRequest()) // an idle client
	return h
}

// fail makes Kafka's machine fail. Another one with an empty log replaces it.
func (h *hanging) fail() {
	h.t.Helper()
	h.hop.Break(faults.HalfOpen)
	if err := h.Broker(1).Renew(); err != nil {
		h.t.Fatal(err)
	}
	h.CreateTopic(h.t, "orders", 1, nil)
}

func (h *hanging) client(opts ...kgo.Opt) *kgo.Client {
	h.t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(fmt.Sprintf("127.0.0.1:%d", h.gate.Port)), kgo.DefaultProduceTopic("orders"))...)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(c.Close)
	return c
}

func (h *hanging) send(c *kgo.Client, count int) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), 30*time.Second)
	defer cancel()
	for range count {
		if err := c.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err != nil {
			h.t.Fatal(err)
		}
	}
}

func (h *hanging) mustHold(acknowledged int64) {
	h.t.Helper()
	if end := endOffset(h.t, h.Cluster, "orders"); end != acknowledged {
		h.t.Errorf("%d records were acknowledged, the log has %d", acknowledged, end)
	}
}

// oldClient asks for no topic ids.
func oldClient() kgo.Opt { return kgo.MaxVersions(kversion.V2_6_0()) }

// Like TestKafkaIsMadeAnew, but an idle client's connection still looks open. The new Kafka
// gives out the same producer ids again, and records with these ids must be stored.
func TestKafkaIsMadeAnewWhileAConnectionHangs_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	h := newHanging(t)
	first := h.client(oldClient())
	h.send(first, 6)
	first.Close()
	h.fail()
	h.send(h.client(oldClient()), 6)
	h.mustHold(6)
}

// The new Kafka gives a client the producer id that Oncegate has used for its stamps.
// Oncegate must not use it any more: otherwise Kafka would take the client's records for
// duplicates.
func TestStampsOfAFormerKafka_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	h := newHanging(t)
	first := h.client(oldClient(), kgo.DisableIdempotentWrite())
	h.send(first, 6)
	first.Close()
	h.fail()
	idempotent := h.client(oldClient())
	h.send(idempotent, 6)
	h.send(h.client(oldClient(), kgo.DisableIdempotentWrite()), 2)
	h.send(idempotent, 3)
	h.mustHold(11)
}
