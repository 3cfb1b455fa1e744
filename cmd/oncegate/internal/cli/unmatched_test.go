package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// The page names a rule's topic that does not exist, until it does.
func TestRuleThatMatchesNoTopic(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=orders,paymnets json:id enforce; pay* key enforce")
	clitest.StartProxy(t)
	awaitPage(t, notice.NotProtected, 1, "Kafka has the topic payments")
	if err := k.CreateTopic("paymnets", 1, nil); err != nil {
		t.Fatal(err)
	}
	gate := clitest.Producer(t, clitest.Environ(t).Get("LISTEN_ADDRESS"))
	clitest.Produce(t, gate, "paymnets", kgo.Record{Value: []byte(`{"id":1}`)})
	awaitPage(t, notice.Protected, 0, "")

	for _, value := range []string{"a", "b"} {
		clitest.Produce(t, gate, "payments", kgo.Record{Key: []byte("k"), Value: []byte(value)})
	}
	awaitPage(t, notice.NotProtected, 1, "write record-key")
}

// A rule whose topic is still to be created is no failure, even if a topic of the rules or of its series has a similar name.
func TestRuleThatWaitsForItsTopic(t *testing.T) {
	t.Parallel()
	clitest.Cluster(t, kfake.SeedTopics(1, "orders-eu", "payments-2"))
	clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=orders-eu,orders-us,payments-3,refunds json:id enforce")
	clitest.StartProxy(t)
	awaitPage(t, notice.Protected, 1, "a rule waits for its topic")

	// It is one as soon as a client writes to such a topic without a rule.
	clitest.Produce(t, clitest.Producer(t, clitest.Environ(t).Get("LISTEN_ADDRESS")), "payments-2", kgo.Record{Value: []byte(`{"id":1}`)})
	awaitPage(t, notice.NotProtected, 2, "clients write to payments-2")
}
