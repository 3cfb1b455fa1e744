package security

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
)

// sessions is how long an authentication is valid on the brokers (KIP-368).
const sessions = 12 * time.Second

// lifetimes is for how many sessions the clients produce.
const lifetimes = 2

// Authentications expire on the brokers, but producers get no errors. If Oncegate has
// authenticated, it replaces its connections in time. If the clients have, they authenticate
// again.
func testLifetimes(t *testing.T, k *kafka.Cluster, ca *secured.Authority) {
	passed := plain.Auth{User: secured.User, Pass: secured.Secret}.AsMechanism()
	for _, c := range []struct {
		name string
		env  []string
		own  bool // Oncegate authenticates
		opts []kgo.Opt
	}{
		{"Oncegate authenticates", upstreamPlain(ca), true, nil},
		{"clients authenticate", []string{"UPSTREAM_TLS=on", "UPSTREAM_TLS_CA_FILE=" + ca.CAFile()}, false, []kgo.Opt{kgo.SASL(passed)}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			topic := fmt.Sprintf("lifetimes-%d", time.Now().UnixNano())
			k.CreateTopic(t, topic, 2, nil)
			g := gate.Start(t, binary, k.Addrs(secured.Secure), "127.0.0.1", c.env...)
			var mu sync.Mutex
			var all []string
			var producing sync.WaitGroup
			kinds := map[string][]kgo.Opt{"tracked": nil, "stamped": {kgo.DisableIdempotentWrite()}}
			for name, opts := range kinds {
				client := newClient(t, g.Bootstrap(), append(append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner())), c.opts...)...)
				producing.Go(func() {
					values, err := produceFor(t.Context(), client, topic, name, lifetimes*sessions)
					mu.Lock()
					defer mu.Unlock()
					all = append(all, values...)
					if err != nil {
						t.Errorf("%s: error after %d records: %v", name, len(values), err)
					}
				})
			}
			producing.Wait()
			mustHold(t, k, topic, all)
			for _, m := range []string{"oncegate_upstream_reconnects_total", "oncegate_upstream_resends_total"} {
				if n := g.Metric(t, m); n != 0 {
					t.Errorf("%s is %d, want 0: a broker closed a connection that was in use", m, n)
				}
			}
			// There are two producers, and each has at least one connection to each broker.
			replaced := strings.Count(g.Log(t), "replaced the upstream connection before its authentication ends")
			if least := 2 * len(k.Brokers()) * (lifetimes - 1); c.own && replaced < least || !c.own && replaced > 0 {
				t.Errorf("%d upstream connections were replaced; want at least %d if Oncegate authenticates, else none", replaced, least)
			}
			t.Logf("%d records, %d connections replaced", len(all), replaced)
		})
	}
}

// upstreamPlain returns the settings with which Oncegate authenticates at the brokers'
// listener SECURE.
func upstreamPlain(ca *secured.Authority) []string {
	return []string{
		"UPSTREAM_TLS=on", "UPSTREAM_TLS_CA_FILE=" + ca.CAFile(),
		"UPSTREAM_SASL_MECHANISM=PLAIN", "UPSTREAM_SASL_USER=" + secured.User, "UPSTREAM_SASL_PASSWORD=" + secured.Secret,
	}
}
