package ids_test

import (
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

func TestNoRuleIsEnforcedWithoutAJournalOrAStore(t *testing.T) {
	t.Parallel()
	cfg := proxy.Config{Listen: "127.0.0.1:0", CacheBytes: 1 << 20, Log: zap.NewNop()}
	ByHeader(&cfg)
	if _, err := proxy.Start(cfg); err == nil || !strings.Contains(err.Error(), "STATE_DIR or IDEMPOTENCY_STORE") {
		t.Errorf("Start returns %v", err)
	}
}
