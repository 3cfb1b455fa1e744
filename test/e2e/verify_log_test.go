package e2e

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// shortFetches makes a consumer's last request end soon. AwaitStored waits for it.
var shortFetches = kgo.FetchMaxWait(100 * time.Millisecond)

// checkLog reads the whole topic directly from Kafka. It compares it with the records that
// the clients sent, and with the answers that they got.
func checkLog(t *testing.T, c *kafka.Cluster, topic string, h *referee.History) *referee.Report {
	t.Helper()
	c.AwaitStored(t, topic)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// A broker confirms the end of a transaction before it has written its marker.
	wait.Until(t, "no transaction is open", func() bool {
		stable, _ := c.Admin().ListCommittedOffsets(ctx, topic)
		ends, err := c.Admin().ListEndOffsets(ctx, topic)
		return err == nil && ends.Error() == nil && reflect.DeepEqual(stable.KOffsets(), ends.KOffsets())
	})
	log, err := audit.OpenTopic(ctx, client, topic, audit.Selection{})
	if err != nil {
		t.Fatal(err)
	}
	checker, err := referee.NewChecker(h)
	if err != nil {
		t.Fatal(err)
	}
	if err := checker.AddAll(log.Entries(ctx)); err != nil {
		t.Fatal(err)
	}
	return checker.Report()
}

// mustBeClean fails unless the log holds each record once, in order, at the acknowledged
// offset. Aborted records must be neither acknowledged nor visible.
func mustBeClean(t *testing.T, r *referee.Report, records, aborted int) {
	t.Helper()
	sent, stored := int64(records), int64(records-aborted)
	if !r.OK() || r.Sent != sent || r.Acked != stored || r.Distinct != stored || r.Foreign != 0 {
		t.Errorf("the log of %d records, %d of them aborted, is not clean:\n%v", sent, aborted, r)
	}
}
