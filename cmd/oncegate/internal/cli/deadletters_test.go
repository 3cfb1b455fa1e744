package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestMissingDeadLettersStopWritesOnlyUnderEnforce(t *testing.T) {
	t.Parallel()
	for mode, want := range map[string]notice.Level{"observe": notice.Info, "enforce": notice.WritesFail} {
		t.Run(mode, func(t *testing.T) {
			broker := fake.Start(t, kfake.SeedTopics(1, "a"), kfake.BrokerConfigs(map[string]string{"auto.create.topics.enable": "false"}))
			w := startWatchedBefore(t, broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS=a header:id "+mode+" dead-letter=missing")
			wait.Until(t, "the page has the notice", func() bool { return w.levelOf(notice.LetterTopicUnusable) == want })
		})
	}
}
