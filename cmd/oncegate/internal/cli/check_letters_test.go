package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/test/kit/audited"
)

// Only its dead letter shows that a record was put back. Without that, it looks like the sign of a wrong rule.
func TestAnExpiredLetterExcusesOnlyOlderRecords(t *testing.T) {
	_, _, direct := withoutGate(t, 1)
	putBack := sentPayment("a", "1", 6, 1)
	produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, 0), putBack, sentPayment("b", "2", 5, 2))
	produceForAudit(t, direct, "left-out", letterOf(putBack, 0, true))
	if _, err := kadm.NewClient(direct).DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: "left-out", At: 1}}.Offsets()); err != nil {
		t.Fatal(err)
	}
	expectCommand(t, "check kafka --strict", 0, "may be conflicts that were put back")
	produceForAudit(t, direct, "left-out", letterOf(sentPayment("b", "2", 5, 3), 2, false))
	expectCommand(t, "check kafka --strict", 0, "may be conflicts that were put back")

	produceForAudit(t, direct, "payments", sentPayment("b", "2", 7, 4))
	expectCommand(t, "check kafka", 1, "Not ready", "enforce would skip 2 of")
}

func TestAnEmptyCleanupPolicyIsNoMissingRight(t *testing.T) {
	broker := auditBroker(t)
	direct := auditProducer(t, broker)
	for _, topic := range []string{"payments", "left-out"} {
		audited.CreateTopic(t, direct, topic, 1, map[string]*string{"cleanup.policy": new(string)})
	}
	checkWith(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+paymentsRule)
	produceForAudit(t, direct, "payments", sentPayment("a", "1", 5, 0))
	expectCommand(t, "check kafka --strict", 0, "!DESCRIBE_CONFIGS")
	produceForAudit(t, direct, "left-out", letterOf(sentPayment("a", "1", 6, 1), 0, true))
	expectCommand(t, restoreLetter+"0/0", 0, "put back into payments: 1\n")
}
