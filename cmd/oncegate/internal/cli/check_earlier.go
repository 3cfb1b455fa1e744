package cli

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/check"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/filling"
	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/store/redisstore"
	"github.com/oncegate/oncegate/upstream"
)

// checkEarlierIDs warns of the topics that have ids which their enforced rule does not know, and won't read. It must come after
// the checks of Kafka and the store, which report what can't be reached.
func checkEarlierIDs(ctx context.Context, cfg *config.Config, up upstream.Config, registry *identity.Registry, report *check.Report) {
	isShared := usesStore(cfg)
	if !isShared && cfg.IdempotencyKeys.Enforces() {
		report.StoredTwice(check.TopicsStoredTwice(ctx, string(cfg.AdminAddress)))
	}
	// Only the Oncegate that has them can look into the ids of a STATE_DIR. Its status page does.
	files, _ := os.ReadDir(idConfig(cfg, zap.NewNop()).Journal.Dir)
	if isShared && report.Store != check.Yes || !isShared && (len(files) > 0 || bool(cfg.IdempotencyRebuild)) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	up.ClientID, up.Idempotence = wire.Checker, upstream.ByBrokers
	var client kafkalog.LeaderClient
	defer client.Close()
	cluster := upstream.NewCluster(up, upstream.NewDialer(up))
	context.AfterFunc(ctx, func() { cluster.Run(ctx) }) // by then, Run only closes the connections
	kafka := &filling.Kafka{Client: &client, Cluster: cluster}
	var unread, unreadable, shortened, doubled []string
	for n, rule := range tableRules(cfg.IdempotencyKeys) {
		for _, seen := range report.Rules[n].Samples {
			if !rule.Enforced() || seen.WithID == 0 {
				continue
			}
			t := &filling.Topic{Name: seen.Topic}
			t.ID, _ = kafka.IDOf(ctx, t.Name) // without it, the sample fails
			t.Window, t.IDsBy = cmp.Or(rule.Window, cfg.IdempotencyWindow).Milliseconds(), rule.Identity(t.ID)
			t.IDsBy.Topic, t.IDsBy.Registry = t.Name, registry
			found := findingsOf(ctx, cfg, t)
			if isRecent(found.WentBackAt) {
				shortened = append(shortened, t.Name)
			}
			if isRecent(found.DuplicateAt) {
				doubled = append(doubled, t.Name)
			}
			s, err := kafka.Sample(ctx, t)
			isLeftOut := isShared && (s.IsCompacted || rule.Precaution == "on")
			switch {
			case err != nil, len(s.IDs) == 0, s.IsCompacted && t.IDsBy.IsOffOnCompacted():
			case bool(cfg.IdempotencyRebuild) && !isLeftOut:
			case isShared && !storeLacksAny(ctx, cfg, s):
			case isLeftOut:
				unreadable = append(unreadable, t.Name)
			default:
				unread = append(unread, t.Name)
			}
		}
	}
	report.EarlierIDs(unread, "remove IDEMPOTENCY_REBUILD=off to read them from the topic, or wait for one window")
	report.EarlierIDs(unreadable, notice.IDsFromBeforeNotRead.Remedy)
	report.WentBack(shortened)
	report.StoredTwice(doubled)
}

// findingsOf returns what the Oncegates of a shared store have found in a topic.
func findingsOf(ctx context.Context, cfg *config.Config, t *filling.Topic) (found refill.Findings) {
	if shared, err := storeConfig(cfg, zap.NewNop()); err == nil && usesStore(cfg) {
		found, _ = redisstore.ProbeFindings(ctx, shared, t)
	}
	return found
}

func isRecent(at int64) bool { return time.Since(time.UnixMilli(at)) < filling.FindingsShownFor }

// storeLacksAny reports whether the shared store may lack an id of a sample.
func storeLacksAny(ctx context.Context, cfg *config.Config, s filling.Sample) bool {
	shared, err := storeConfig(cfg, zap.NewNop())
	if err != nil {
		return true
	}
	held, err := redisstore.ProbeIDs(ctx, shared, s.IDs)
	return err != nil || slices.Contains(held, nil)
}
