package redisstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Each node has its own ports with and without TLS, and announces an IP address. The user knows the cluster as localhost.
func TestClusterWithTLS(t *testing.T) {
	t.Parallel()
	ca, expiry := secured.NewAuthority(t), time.Now().Add(time.Hour)
	cert, key := ca.Issue(t, "cluster", expiry, "localhost")
	start := func(firstSlot, lastSlot int) (*redis.Server, int) {
		port, err := kafka.FreePorts(2)
		if err != nil {
			t.Fatal(err)
		}
		node := redis.Start(t, "--cluster-enabled", "yes", "--cluster-port", fmt.Sprint(port+1), "--cluster-announce-ip", "127.0.0.1",
			"--tls-port", fmt.Sprint(port), "--tls-cluster", "yes", "--tls-auth-clients", "no",
			"--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", ca.CAFile())
		node.Do(t, "cluster", "addslotsrange", firstSlot, lastSlot)
		return node, port
	}
	one, port := start(0, 8191)
	other, _ := start(8192, 16383)
	other.Do(t, "cluster", "meet", "127.0.0.1", port, port+1)
	nodes := []*redis.Server{one, other}
	for _, node := range nodes {
		node.Await(t, "cluster_state:ok", "cluster", "info")
	}
	addr := fmt.Sprint("localhost:", port)
	trust := certs.NewClient("IDEMPOTENCY_STORE_TLS", certs.Files{CAFile: ca.CAFile()}, zap.NewNop())

	s := byHand(t, func(c *Config) { c.TLS = trust }, addr)
	s.usesScripts(t)
	for i, node := range nodes {
		node.Do(t, "flushall")
		s.checkHealth(t.Context())
		if losses := s.Stats().Losses; losses != uint64(i+1) {
			t.Errorf("%d of %d losses were noticed", losses, i+1)
		}
	}

	for _, c := range []struct {
		issuer        *secured.Authority
		name, refusal string
	}{
		{ca, "127.0.0.1", ""},
		{ca, "other.example", "other.example"},
		{secured.NewAuthority(t), "localhost", "unknown authority"},
	} {
		cert, key := c.issuer.Issue(t, c.name, expiry, c.name)
		other.Do(t, "config", "set", "tls-cert-file", cert, "tls-key-file", key)
		var warnings string
		_, err := Probe(t.Context(), Config{
			Addresses: []string{addr}, TLS: trust, Window: time.Hour, Log: zap.NewNop(), Timeout: wait.Limit / 2,
			OnWarning: func(text string) { warnings += text },
		})
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) || strings.Contains(warnings, "allow") {
			t.Errorf("with a certificate for %s, the probe says %q, %v", c.name, warnings, err)
		}
	}
}
