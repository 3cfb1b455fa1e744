package cli

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// withCompacted starts an embedded cluster that also has these compacted topics. names are pairs for checked.
func withCompacted(t *testing.T, topics ...string) (k *kfake.Cluster, names []string) {
	t.Helper()
	k, names = clitest.Cluster(t)
	for _, topic := range topics {
		if err := k.CreateTopic(topic, 1, map[string]string{"cleanup.policy": "compact"}); err != nil {
			t.Fatal(err)
		}
	}
	return k, names
}

// The page notes a compacted topic only if it has got Oncegate's producer ids. The verdict stays.
func TestPageNotesProducerIDsOnACompactedTopic(t *testing.T) {
	t.Parallel()
	withCompacted(t, "balances", "ledger", "prices", "stock")
	clitest.SetWithPorts(t, "STAMP_EXCEPT=pri*", "IDEMPOTENCY_KEYS=ledger header:id enforce", "LOG_LEVEL=error")
	clitest.StartProxy(t)
	gate := clitest.Environ(t).Get("LISTEN_ADDRESS")
	plain := clitest.Producer(t, gate, kgo.DisableIdempotentWrite())
	record := kgo.Record{Key: []byte("k"), Value: []byte("1"), Headers: []kgo.RecordHeader{{Key: "id", Value: []byte("a")}}}
	clitest.Produce(t, clitest.Producer(t, gate), "stock", record) // with a producer id of its own
	for _, topic := range []string{"orders", "prices", "balances", "ledger"} {
		clitest.Produce(t, plain, topic, record)
	}
	awaitPage(t, notice.Protected, 1, "kafkajs")
	awaitPage(t, notice.Protected, 1, "[{ ledger }]")
	if !checkSays(t, "--strict", 0, "ready") {
		t.Error("check --strict must exit with 0")
	}
}

func TestCheckNamesCompactedTopics(t *testing.T) {
	t.Parallel()
	_, names := withCompacted(t, "accounts", "balances", "limits", "prices", "prices-eu", "prices-us", "rates", "stock")
	clitest.SetWithPorts(t, "STAMP_EXCEPT=prices* ordres",
		"IDEMPOTENCY_KEYS=prices-eu,stock header:id enforce; prices-us,rates header:id observe")
	checked(t, "compacted topics", 0, names...)
}

// The check notes compacted and excepted topics only if Kafka does not say that Oncegate may read them.
func TestCompactedTopicsLeaveTheCheckReady(t *testing.T) {
	t.Parallel()
	k, _ := withCompacted(t, "balances", "prices")
	var listsRights atomic.Bool
	k.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r := req.(*kmsg.MetadataRequest)
		r.IncludeTopicAuthorizedOperations = r.IncludeTopicAuthorizedOperations && listsRights.Load()
		return nil, nil, false
	})
	for except, note := range map[string]string{
		"":       "Kafka compacts balances, prices,",
		"prices": "STAMP_EXCEPT has prices,",
		"*":      "nothing: retries may be stored twice",
	} {
		for _, mayRead := range []bool{false, true} {
			listsRights.Store(mayRead)
			clitest.SetWithPorts(t, "STAMP_EXCEPT="+except)
			var out strings.Builder
			code := clitest.Run(t, []string{"check", "kafka", "--strict"}, &out, &out)
			if code != 0 || !strings.HasPrefix(out.String(), "Ready.") || strings.Contains(out.String(), note) == mayRead {
				t.Errorf("STAMP_EXCEPT=%s, READ %t: exit code %d, want 0, and %q only without READ:\n%s", except, mayRead, code, note, out.String())
			}
		}
	}
}
