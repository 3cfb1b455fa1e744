package cli

import (
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/report/notice"
)

// The page names a rule's topic that does not exist, until it does.
func TestRuleThatMatchesNoTopic(t *testing.T) {
	k, _ := embedded(t)
	checkWith(t, "IDEMPOTENCY_KEYS=orders,paymnets json:id enforce; pay* key enforce")
	startProxy(t)
	awaitPage(t, notice.NotProtected, 1, "Kafka has the topic payments")
	if err := k.CreateTopic("paymnets", 1, nil); err != nil {
		t.Fatal(err)
	}
	gate := auditProducer(t, os.Getenv("LISTEN_ADDRESS"))
	produceForAudit(t, gate, "paymnets", kgo.Record{Value: []byte(`{"id":1}`)})
	awaitPage(t, notice.Protected, 0, "")

	for _, value := range []string{"a", "b"} {
		produceForAudit(t, gate, "payments", kgo.Record{Key: []byte("k"), Value: []byte(value)})
	}
	awaitPage(t, notice.NotProtected, 1, "write record-key")
}

// A rule whose topic is still to be created is no failure, even if a topic of the rules or of its series has a similar name.
func TestRuleThatWaitsForItsTopic(t *testing.T) {
	embedded(t, kfake.SeedTopics(1, "orders-eu", "payments-2"))
	checkWith(t, "IDEMPOTENCY_KEYS=orders-eu,orders-us,payments-3,refunds json:id enforce")
	startProxy(t)
	awaitPage(t, notice.Protected, 1, "a rule waits for its topic")

	// It is one as soon as a client writes to such a topic without a rule.
	produceForAudit(t, auditProducer(t, os.Getenv("LISTEN_ADDRESS")), "payments-2", kgo.Record{Value: []byte(`{"id":1}`)})
	awaitPage(t, notice.NotProtected, 2, "clients write to payments-2")
}
