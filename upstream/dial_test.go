package upstream

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/upstream/sasl"
)

func TestTLS(t *testing.T) {
	t.Parallel()
	ca := secured.NewAuthority(t)
	server := ca.Server(t)
	server.ClientAuth = tls.RequireAndVerifyClientCert
	server.ClientCAs = x509.NewCertPool()
	server.ClientCAs.AddCert(ca.Cert)
	addr := fake.Start(t, kfake.TLS(server)).ListenAddrs()[0]
	cert, key := ca.Issue(t, "client", time.Now().Add(time.Hour))

	cfg, _ := configFor(t, addr)
	cfg.TLS = &certs.Files{CAFile: ca.CAFile(), CertFile: cert, KeyFile: key, ServerName: "kafka.test"}
	if err := cfg.Check(); err != nil {
		t.Fatal(err)
	}
	conn, err := connect(t, NewDialer(cfg), addr)
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := conn.(*tls.Conn); !ok {
		t.Errorf("Dial returned a %T", conn)
	}
	if n := fake.BrokersOver(t, conn); n != 1 {
		t.Errorf("%d brokers", n)
	}

	// With TLS 1.3, a client is refused only after the handshake. So Dial succeeds, and
	// learning the brokers fails.
	cfg.TLS = &certs.Files{CAFile: ca.CAFile()}
	cluster := NewCluster(cfg, NewDialer(cfg))
	defer cluster.close()
	if err := cluster.refreshMetadata(); err == nil || !strings.Contains(err.Error(), "UPSTREAM_TLS_CERT_FILE") {
		t.Errorf("without a client certificate: %v", err)
	}
}

func TestCheckReportsEverything(t *testing.T) {
	t.Parallel()
	cfg, _ := configFor(t)
	cfg.TLS = &certs.Files{CAFile: "/nowhere/ca.pem", CertFile: "/nowhere/cert.pem"}
	cfg.SASL = sasl.Config{Mechanism: sasl.ScramSHA256}
	err := cfg.Check()
	if err == nil {
		t.Fatal("nothing reported")
	}
	for _, want := range []string{"UPSTREAM_TLS_CA_FILE", "UPSTREAM_TLS_KEY_FILE", "UPSTREAM_SASL_USER", "UPSTREAM_SASL_PASSWORD_FILE"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is missing in %v", want, err)
		}
	}
}
