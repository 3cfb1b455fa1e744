package proxy

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/report/notices"
)

func TestNoticeOfForgottenIDs(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	rules := []idtable.RuleStats{
		{Rule: &idtable.Rule{Topics: "quiet"}, Window: day, Whole: day, IDs: 600_000},
		{Rule: &idtable.Rule{Topics: "busy"}, Window: day, Whole: 1000 * time.Second, IDs: 1_000_000},
		{Rule: &idtable.Rule{Topics: "watched", Observe: true}, Window: time.Hour, Whole: 30 * time.Minute, IDs: 1_600_000},
	}
	var board notices.Board
	noticeForgottenIDs(&board, zap.NewNop(), rules)
	if len(board.All()) > 0 {
		t.Fatalf("no id was dropped yet: %v", board.All())
	}
	rules[1].Dropped, rules[2].Dropped = 1, 1
	noticeForgottenIDs(&board, zap.NewNop(), rules)
	rules[1].Whole /= 2
	noticeForgottenIDs(&board, zap.NewNop(), rules)
	said := board.All()
	if len(said) != 2 {
		t.Fatalf("want one warning for each of two rules: %v", said)
	}
	// 87 million ids, and 3.2 million, of 40 bytes and a tenth more.
	for i, want := range [][3]string{{"busy", "17 min instead of 24 h", "IDEMPOTENCY_BYTES=3651MiB"}, {"watched", "30 min instead of 60 min", "IDEMPOTENCY_BYTES=135MiB"}} {
		if n := said[i]; n.Topic != want[0] || !strings.Contains(n.Detail, want[1]) || !strings.Contains(n.Remedy, want[2]) {
			t.Errorf("want %q: %+v", want, n)
		}
	}
}
