package e2e

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/java"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// A compacted topic takes no records without a key. So Kafka refuses a Java producer's first message
// for good, while the next ones are already on their way. All of them must be stored, as without
// Oncegate.
func TestFirstMessageIsRefused_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	c := newest.Get(t)
	o := startOncegate(t, c.Bootstrap(), "127.0.0.1")
	const records = 20
	for way, bootstrap := range map[string]string{"direct": c.Bootstrap()[0], "gated": o.Bootstrap()} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			topic := topicName(t)
			c.CreateTopic(t, topic, 1, map[string]string{"cleanup.policy": "compact"})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var told java.Event
			program := java.Program{Name: "produce", Args: map[string]string{
				"bootstrap.servers": bootstrap, "topic": topic, "client": "j", "count": strconv.Itoa(records), "keyless": "1",
				"batch.size": "1", "linger.ms": "0", "delivery.timeout.ms": "30000", "request.timeout.ms": "10000",
			}}
			if err := program.Run(ctx, func(e java.Event) { told = e }); err != nil {
				t.Fatal(err)
			}
			// The refused message may have had another one in its batch.
			if end := endOffset(t, c, topic); told.Acked < records-2 || int64(told.Acked) != end {
				t.Errorf("%d acknowledged, %d failed; the log ends at %d", told.Acked, told.Failed, end)
			}
		})
	}
}
