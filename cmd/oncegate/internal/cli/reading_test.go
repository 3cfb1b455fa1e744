package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

func writePast(t *testing.T, broker *kfake.Cluster, value string) {
	t.Helper()
	if err := audited.Client(t, broker).ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// A new pod whose writes would wait for ids must not replace one that works. The rule has only three words.
func TestStartupWaitsUntilIDsAreRead(t *testing.T) {
	t.Parallel()
	broker := fake.Start(t, kfake.SeedTopics(1, "orders"))
	writePast(t, broker, `{"id":1}`)
	release := make(chan struct{})
	broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.Hold(broker, release)
		return nil, nil, false
	})
	whileRunning(t, func() {
		wait.Until(t, "the startup probe names the topic", func() bool {
			var answer strings.Builder
			if clitest.Run(t, []string{"check", "--startup"}, io.Discard, &answer) == 0 {
				t.Fatal("the startup probe succeeds")
			}
			return strings.Contains(answer.String(), "in orders are being read")
		})
		close(release)
		awaitStartup(t, "")
	}, "UPSTREAM_BROKERS="+broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS=orders json:id enforce")
}

func TestCheckKafkaNamesASecondWriter(t *testing.T) {
	t.Parallel()
	for where, store := range map[string]string{"a store": "redis://" + redis.Start(t).Addr, "memory": "memory"} {
		t.Run(where, func(t *testing.T) {
			broker := fake.Start(t, kfake.SeedTopics(1, "orders"))
			writePast(t, broker, `{"id":1}`)
			namesIt := func() bool {
				var out strings.Builder
				clitest.Run(t, []string{"check", "kafka"}, &out, io.Discard)
				return strings.Contains(out.String(), "second copy")
			}
			whileRunning(t, func() {
				awaitStartup(t, "")
				if namesIt() {
					t.Fatal("the control: there is no second copy yet")
				}
				writePast(t, broker, `{"id":1}`)
				wait.Until(t, "the check names the second copy", namesIt)
			}, "UPSTREAM_BROKERS="+broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS=orders json:id enforce", "IDEMPOTENCY_STORE="+store)
		})
	}
}
