package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/fake"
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

// Kafka holds back the answer that the first count waits for: the list of all topics, or the dead letters.
func TestNoAllClearBeforeTheFirstCount(t *testing.T) {
	const rule = "IDEMPOTENCY_KEYS=payments json:id enforce"
	for key, isHeld := range map[kmsg.Key]func(kmsg.Request) bool{
		kmsg.Metadata: func(r kmsg.Request) bool { return r.(*kmsg.MetadataRequest).Topics == nil },
		kmsg.Fetch:    func(r kmsg.Request) bool { return r.(*kmsg.FetchRequest).Topics[0].Topic != "payments" },
	} {
		t.Run(key.Name(), func(t *testing.T) {
			broker := fake.Start(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "payments"))
			addr := broker.ListenAddrs()[0]
			job := clitest.Producer(t, clitest.GateBefore(t, addr, rule))
			clitest.Produce(t, job, "payments", clitest.Payment("a", "1", 5, 0))
			clitest.Produce(t, job, "payments", clitest.Payment("a", "1", 6, 0))

			held, release := context.WithCancel(t.Context())
			defer release()
			broker.ControlKey(int16(key), func(r kmsg.Request) (kmsg.Response, error, bool) {
				broker.KeepControl()
				if isHeld(r) {
					broker.SleepControl(func() { <-held.Done() })
				}
				return nil, nil, false
			})
			pod := startWatchedBefore(t, addr, rule)
			wait.Until(t, "the page says that there is no count", func() bool {
				if pod.state().Verdict.Level == notice.Protected {
					t.Fatal("the verdict is Protected")
				}
				return strings.Contains(pod.notices(), notice.ConflictsUncounted.Text)
			})
			release()
			wait.Until(t, "the conflict is open", func() bool { return pod.state().Verdict.Level == notice.MayBeLost })
		})
	}
}
