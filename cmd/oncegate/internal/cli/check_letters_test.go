package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/audited"
)

// Only its dead letter shows that a record was put back. Without that, it looks like the sign of a wrong rule.
func TestAnExpiredLetterExcusesOnlyOlderRecords(t *testing.T) {
	t.Parallel()
	_, _, direct := clitest.WithoutGate(t, 1)
	putBack := clitest.Payment("a", "1", 6, 1)
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0), putBack, clitest.Payment("b", "2", 5, 2))
	clitest.Produce(t, direct, "left-out", clitest.LetterOf(putBack, 0, true))
	if _, err := kadm.NewClient(direct).DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: "left-out", At: 1}}.Offsets()); err != nil {
		t.Fatal(err)
	}
	clitest.Expect(t, "check kafka --strict", 0, "may be conflicts that were put back")
	clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("b", "2", 5, 3), 2, false))
	clitest.Expect(t, "check kafka --strict", 0, "may be conflicts that were put back")

	clitest.Produce(t, direct, "payments", clitest.Payment("b", "2", 7, 4))
	clitest.Expect(t, "check kafka", 1, "Not ready", "enforce would skip 2 of")
}

func TestAnEmptyCleanupPolicyIsNoMissingRight(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t)
	direct := clitest.Producer(t, broker)
	for _, topic := range []string{"payments", "left-out"} {
		audited.CreateTopic(t, direct, topic, 1, map[string]*string{"cleanup.policy": new(string)})
	}
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+clitest.PaymentsRule)
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Expect(t, "check kafka --strict", 0, "!DESCRIBE_CONFIGS")
	clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("a", "1", 6, 1), 0, true))
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "put back into payments: 1\n")
}
