package cli

import (
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Another Oncegate has skipped the conflicts, before this one has started.
func TestOpenConflictsAreCountedUnderTheCurrentRule(t *testing.T) {
	const rule = "payments json:id enforce dead-letter=skipped compare=json:amount"
	broker, store := clitest.Broker(t, "payments", "skipped"), redis.Start(t)
	job := clitest.Producer(t, clitest.GateBefore(t, broker, "IDEMPOTENCY_KEYS="+rule))
	clitest.Produce(t, job, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Produce(t, job, "payments", clitest.Payment("a", "1", 6, 1), clitest.Payment("a", "2", 6, 2))

	file := clitest.FileWith(t, rule)
	pod := startWatchedBefore(t, broker, "IDEMPOTENCY_KEYS_FILE="+file, "IDEMPOTENCY_STORE=redis://"+store.Addr)
	const uncounted = -1
	for _, step := range []struct {
		rules string
		open  int
	}{
		{rule, 1},
		{rule + "+json:account", 2},
		{"payments json:id enforce\npay* json:id enforce dead-letter=skipped compare=json:amount", 0},
		{rule + " conflict=drop", uncounted},
		{rule, 1},
	} {
		rewrite(t, file, step.rules)
		pod.hangUp()
		wait.Until(t, "the count under "+step.rules, func() bool {
			state, open := pod.state(), uncounted
			if n := state.Rules[len(state.Rules)-1].DeadLetters.OpenConflicts; n != nil {
				open = *n
			}
			return open == step.open && (state.Verdict.Level == notice.MayBeLost) == (open > 0)
		})
	}
	store.Await(t, "one for each rule", "eval", `return #redis.call('KEYS', 'oncegate:conflicts:*') >= 2 and 'one for each rule' or ''`, 0)
}
