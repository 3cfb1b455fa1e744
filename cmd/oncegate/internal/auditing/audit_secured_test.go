package auditing_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tier"
)

func TestAuditLogsIn(t *testing.T) {
	t.Parallel()
	k := clitest.StartSecured(t)
	const read = "topic orders: records: 1,"
	for name, c := range map[string]struct {
		settings []string
		code     int
		says     string
	}{
		"PLAIN":                       {k.Settings(), 0, read},
		"SCRAM-SHA-256":               {k.Settings("UPSTREAM_SASL_MECHANISM=SCRAM-SHA-256"), 0, read},
		"SCRAM-SHA-512":               {k.Settings("UPSTREAM_SASL_MECHANISM=SCRAM-SHA-512"), 0, read},
		"faults in others' settings":  {k.Settings("LOG_LEVEL=loud", "UPSTREAM_GIVE_UP=never", "IDEMPOTENCY_KEYS=?"), 0, read},
		"a wrong password":            {k.Settings("UPSTREAM_SASL_PASSWORD=private2"), 2, "check UPSTREAM_SASL_USER and its password"},
		"no password":                 {k.Settings("UPSTREAM_SASL_PASSWORD="), 2, "needs UPSTREAM_SASL_PASSWORD"},
		"an unknown CA":               {k.Settings("UPSTREAM_TLS_CA_FILE="), 2, "set UPSTREAM_TLS_CA_FILE"},
		"a CA file without a CA":      {k.Settings("UPSTREAM_TLS_CA_FILE=" + clitest.FileWith(t, "text")), 2, "UPSTREAM_TLS_CA_FILE"},
		"no login":                    {k.Settings()[:2], 2, "Kafka asks for a login"},
		"neither a login, nor TLS on": {nil, 2, "add --command-config with your client.properties, or set UPSTREAM_TLS=on"},
	} {
		t.Run(name, func(t *testing.T) {
			clitest.SetWithPorts(t, c.settings...)
			run := clitest.Audit(t, "--bootstrap-server", k.Addr, "--topic", "orders")
			if all := run.Stdout + run.Stderr; run.Code != c.code || !strings.Contains(all, c.says) || strings.Contains(all, "private") && name != "an unknown CA" {
				t.Errorf("exit code %d, want %d and %q:\n%s", run.Code, c.code, c.says, all)
			}
		})
	}
	t.Run("suggest", func(t *testing.T) {
		clitest.SetWithPorts(t, k.Settings()...)
		if run := clitest.Audit(t, "--topic", "ord*", "--suggest"); run.Code != 1 || !strings.Contains(run.Stdout, "orders") {
			t.Errorf("%+v", run)
		}
	})
	// So does a broker at the first request after a login has ended.
	t.Run("the broker closes the connection", func(t *testing.T) {
		clitest.SetWithPorts(t, k.Settings()...)
		var closed atomic.Int32
		for _, key := range []kmsg.Key{kmsg.ListOffsets, kmsg.Fetch} {
			k.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
				closed.Add(1)
				return nil, errors.New("the session has ended"), true
			})
		}
		if run := clitest.Audit(t, "--topic", "orders"); run.Code != 0 || !strings.Contains(run.Stdout, read) || closed.Load() != 2 {
			t.Errorf("%d connections were closed: %+v", closed.Load(), run)
		}
	})
}

// In Oncegate's container, the environment has the settings for Kafka, and --brokers may name Oncegate.
func TestAuditThroughOncegate(t *testing.T) {
	t.Parallel()
	k := clitest.StartSecured(t)
	clitest.SetWithPorts(t, k.Settings()...)
	listen := clitest.StartProxy(t)
	if run := clitest.Audit(t, "--brokers", listen, "--topic", "orders"); run.Code != 0 || !strings.Contains(run.Stdout, "records: 1,") || !strings.Contains(run.Stderr, "an Oncegate listens there") {
		t.Errorf("%+v", run)
	}
	open, _ := clitest.Cluster(t)
	clitest.SetWithPorts(t, "UPSTREAM_TLS=", "UPSTREAM_TLS_CA_FILE=")
	if run := clitest.Audit(t, "--brokers", open.ListenAddrs()[0], "--topic", "orders"); run.Code != 2 || !strings.Contains(run.Stderr, "SASL PLAIN") {
		t.Errorf("a broker is read without the login: %+v", run)
	}
}

// The mechanisms that the embedded cluster lacks.
func TestAuditLogsInToRealKafka_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	ca, kdc := secured.NewAuthority(t), secured.StartKDC(t)
	keytab := kdc.Keytab(secured.User)
	k := secured.Start(t, ca, secured.Options{Brokers: 1, KDC: kdc})
	k.CreateTopic(t, "orders", 1, nil)
	client, err := kgo.NewClient(kgo.SeedBrokers(k.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(context.Background(), &kgo.Record{Topic: "orders", Value: []byte("a")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	token := encode([]byte(`{"alg":"none"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"alice","iat":%d,"exp":%d}`, time.Now().Unix()-1, time.Now().Add(time.Hour).Unix())) + "."
	cert, key := ca.Issue(t, "alice", time.Now().Add(time.Hour))
	encrypted := []string{"UPSTREAM_TLS=on", "UPSTREAM_TLS_CA_FILE=" + ca.CAFile()}
	for listener, settings := range map[string][]string{
		secured.Secure: append([]string{"UPSTREAM_SASL_MECHANISM=OAUTHBEARER", "UPSTREAM_SASL_TOKEN_FILE=" + clitest.FileWith(t, token)}, encrypted...),
		secured.SASL:   {"UPSTREAM_SASL_MECHANISM=SCRAM-SHA-512", "UPSTREAM_SASL_USER=" + secured.User, "UPSTREAM_SASL_PASSWORD=" + secured.Secret},
		secured.Mutual: append([]string{"UPSTREAM_TLS_CERT_FILE=" + cert, "UPSTREAM_TLS_KEY_FILE=" + key}, encrypted...),
		secured.Kerberos: {
			"UPSTREAM_SASL_MECHANISM=GSSAPI", "UPSTREAM_SASL_USER=" + secured.User, "UPSTREAM_SASL_KERBEROS_REALM=" + secured.Realm,
			"UPSTREAM_SASL_KERBEROS_CONFIG_FILE=" + kdc.ConfigFile(), "UPSTREAM_SASL_KERBEROS_KEYTAB_FILE=" + keytab,
		},
	} {
		t.Run(listener, func(t *testing.T) {
			args := []string{"--bootstrap-server", k.Addrs(listener)[0], "--topic", "orders"}
			if run := clitest.Audit(t, args...); run.Code != 2 || !strings.Contains(run.Stderr, "UPSTREAM_") {
				t.Errorf("without the settings: %+v", run)
			}
			clitest.SetWithPorts(t, settings...)
			if run := clitest.Audit(t, args...); run.Code != 0 || !strings.Contains(run.Stdout, "records: 1,") {
				t.Errorf("%+v", run)
			}
		})
	}
}
