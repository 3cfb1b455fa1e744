package telemetry

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/keystore"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/test/redis"
	"github.com/oncegate/oncegate/test/wait"
)

func TestANoticeLastsWhileTheStoreIsDown(t *testing.T) {
	t.Parallel()
	store := redis.Start(t)
	r := newPage(t, func(c *proxy.Config) {
		shared, err := keystore.Open(keystore.Config{Addresses: []string{store.Addr}, Window: time.Hour, Bytes: 1 << 20, Log: zap.NewNop(), Timeout: wait.Limit})
		if err != nil {
			t.Fatal(err)
		}
		c.Keys = keyed.Config{Rules: []keyed.Rule{{Topics: topic, By: records.ByContent}}, Window: time.Hour, Bytes: 1 << 20, Store: shared}
	})
	store.Kill()
	r.eventually("the store counts as down", func() bool { return r.state("").Keys.StoreDown })
	if all := r.state("").Notices; len(all) != 1 || !strings.Contains(all[0].What, "the shared store can't be used") {
		t.Fatalf("the page has the notices %+v", all)
	}
	store.Restart(t)
	r.eventually("the notice has gone", func() bool { return len(r.state("").Notices) == 0 })
}
