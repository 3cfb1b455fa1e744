package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/test/wait"
)

// The page names a rule's topic that does not exist, until it does.
func TestRuleThatMatchesNoTopic(t *testing.T) {
	k, _ := embedded(t)
	checkWith(t, "IDEMPOTENCY_KEYS=orders,paymnets json:id enforce; pay* key enforce")
	startProxy(t)
	says := func(level telemetry.Level, notices int, text string) func() bool {
		return func() bool {
			resp, err := http.Get("http://" + os.Getenv("ADMIN_ADDRESS") + "/api/state")
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			defer http.DefaultClient.CloseIdleConnections()
			var s telemetry.State
			if err := json.NewDecoder(resp.Body).Decode(&s); err != nil {
				t.Fatal(err)
			}
			return s.Verdict.Level == level && len(s.Notices) == notices && strings.Contains(fmt.Sprint(s.Notices), text)
		}
	}
	wait.Until(t, "the page names the topic that is meant", says(telemetry.NotProtected, 1, "Kafka has the topic payments"))
	if err := k.CreateTopic("paymnets", 1, nil); err != nil {
		t.Fatal(err)
	}
	gate := auditProducer(t, os.Getenv("LISTEN_ADDRESS"))
	produceForAudit(t, gate, "paymnets", kgo.Record{Value: []byte(`{"id":1}`)})
	wait.Until(t, "the notice has gone", says(telemetry.Protected, 0, ""))

	for _, value := range []string{"a", "b"} {
		produceForAudit(t, gate, "payments", kgo.Record{Key: []byte("k"), Value: []byte(value)})
	}
	wait.Until(t, "the page explains the identity key", says(telemetry.NotProtected, 1, "write record-key"))
}
