package cli

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// A new pod whose writes would fail for lack of DESCRIBE_CONFIGS must not replace one that works.
func TestStartupWaitsForDescribeConfigs(t *testing.T) {
	t.Parallel()
	denied := kerr.TopicAuthorizationFailed
	for _, c := range []struct {
		name, rule string
		refusal    *kerr.Error // nil closes the connection
		stalls     bool
	}{
		{"a name", "orders json:id enforce", denied, true},
		{"a pattern", "ord* json:id enforce", denied, true},
		{"another topic", "pay* json:id enforce", denied, false},
		{"the rule says it", "orders json:id enforce precaution=on", denied, false},
		{"the rule only observes", "orders json:id observe", denied, false},
		{"a service that tells nobody", "orders json:id enforce", kerr.InvalidRequest, false},
		{"a service that hangs up", "orders json:id enforce", nil, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			broker := fake.Start(t, kfake.SeedTopics(1, "orders"))
			var isAllowed atomic.Bool
			broker.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
				broker.KeepControl()
				if c.refusal == nil {
					return nil, io.EOF, true
				}
				resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
				resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: "orders", ErrorCode: c.refusal.Code}}
				return resp, nil, !isAllowed.Load()
			})
			whileRunning(t, func() {
				if c.stalls {
					wait.Until(t, "the startup probe names the right", func() bool {
						var answer strings.Builder
						if clitest.Run(t, []string{"check", "--startup"}, io.Discard, &answer) == 0 {
							t.Fatal("the startup probe succeeds")
						}
						return strings.Contains(answer.String(), "compacts orders") && strings.Contains(answer.String(), "DESCRIBE_CONFIGS")
					})
					isAllowed.Store(true)
				}
				awaitStartup(t, "")
			}, "UPSTREAM_BROKERS="+broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS="+c.rule)
		})
	}
}
