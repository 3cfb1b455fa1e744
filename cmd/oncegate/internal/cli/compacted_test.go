package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// withCompacted starts an embedded cluster that also has these compacted topics. names are pairs for checked.
func withCompacted(t *testing.T, topics ...string) (names []string) {
	t.Helper()
	k, names := clitest.Cluster(t)
	for _, topic := range topics {
		if err := k.CreateTopic(topic, 1, map[string]string{"cleanup.policy": "compact"}); err != nil {
			t.Fatal(err)
		}
	}
	return names
}

// The page notes a compacted topic only if it has got Oncegate's producer ids. The verdict stays.
func TestPageNotesProducerIDsOnACompactedTopic(t *testing.T) {
	t.Parallel()
	withCompacted(t, "balances", "prices", "stock")
	clitest.SetWithPorts(t, "STAMP_EXCEPT=pri*", "LOG_LEVEL=error")
	clitest.StartProxy(t)
	gate := clitest.Environ(t).Get("LISTEN_ADDRESS")
	plain, record := clitest.Producer(t, gate, kgo.DisableIdempotentWrite()), kgo.Record{Key: []byte("k"), Value: []byte("1")}
	clitest.Produce(t, clitest.Producer(t, gate), "stock", record) // with a producer id of its own
	clitest.Produce(t, plain, "orders", record)
	clitest.Produce(t, plain, "prices", record)
	awaitPage(t, notice.Protected, 1, "its retries are not protected")
	clitest.Produce(t, plain, "balances", record)
	awaitPage(t, notice.Protected, 2, "kafkajs")
	awaitPage(t, notice.Protected, 2, "[{ balances }]")
	if !checkSays(t, "--strict", 0, "ready") {
		t.Error("check --strict must exit with 0")
	}
}

func TestCheckNamesCompactedTopics(t *testing.T) {
	t.Parallel()
	names := withCompacted(t, "accounts", "balances", "limits", "prices", "prices-eu", "prices-us", "rates", "stock")
	clitest.SetWithPorts(t, "STAMP_EXCEPT=prices* ordres",
		"IDEMPOTENCY_KEYS=prices-eu,stock header:id enforce; prices-us,rates header:id observe")
	checked(t, "compacted topics", 0, names...)
}

func TestCompactedTopicsLeaveTheCheckReady(t *testing.T) {
	t.Parallel()
	withCompacted(t, "balances", "prices")
	for except, want := range map[string]string{
		"":       "Kafka compacts balances, prices,",
		"prices": "STAMP_EXCEPT has prices:",
		"*":      "nothing: retries may be stored twice",
	} {
		clitest.SetWithPorts(t, "STAMP_EXCEPT="+except)
		var out strings.Builder
		code := clitest.Run(t, []string{"check", "kafka", "--strict"}, &out, &out)
		if code != 0 || !strings.HasPrefix(out.String(), "Ready.") || !strings.Contains(out.String(), want) {
			t.Errorf("STAMP_EXCEPT=%s: exit code %d, want 0 and %q:\n%s", except, code, want, out.String())
		}
	}
}
