package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// Kafka is created again with the same cluster id, as with "docker compose rm" and "up". It
// gives out its first producer ids once more. Records that are sent then must not be taken
// for duplicates of those in the old Kafka.
func TestKafkaIsMadeAnew_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	c := kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1})
	c.CreateTopic(t, "orders", 1, nil)
	g := startOncegate(t, c.Bootstrap(), "127.0.0.1")
	addr := fmt.Sprintf("127.0.0.1:%d", g.Port)
	send := func(opts ...kgo.Opt) {
		t.Helper()
		// Clients of that age ask for no topic ids.
		client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addr), kgo.DefaultProduceTopic("orders"), kgo.MaxVersions(kversion.V2_6_0()))...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		for i := range 6 {
			if err := client.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	plain := kgo.DisableIdempotentWrite()
	send(plain)
	send()
	if err := c.Broker(1).Renew(); err != nil {
		t.Fatal(err)
	}
	c.CreateTopic(t, "orders", 1, nil)
	send() // with the producer id that Oncegate had
	send() // with that of the other client
	send(plain)
	if end := endOffset(t, c, "orders"); end != 18 {
		t.Errorf("the log ends at %d, want 18", end)
	}
}
