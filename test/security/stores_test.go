package security

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// made holds files from keytool and openssl. Their password is changeit, their name kafka.test.
const made = "../../internal/config/certs/testdata/"

// Stores and encrypted keys work on all four sides: brokers, clients, the store of keys and the
// registry. Every other end wants a certificate. Without the passwords, oncegate config names each format.
func TestStoresOnEverySide(t *testing.T) {
	t.Parallel()
	pair, err := tls.LoadX509KeyPair(made+"chain.pem", made+"leaf.key")
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM([]byte(read(t, made+"root.pem"))) {
		t.Fatal(err)
	}
	mutual := func(greeted *atomic.Bool) *tls.Config {
		return &tls.Config{
			Certificates: []tls.Certificate{pair}, RootCAs: roots, ServerName: "kafka.test", ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert,
			VerifyConnection: func(tls.ConnectionState) error { greeted.Store(true); return nil },
		}
	}
	var atBroker, atClient, atStore, atRegistry atomic.Bool
	brokers, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.TLS(mutual(&atBroker)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(brokers.Close)
	// Only the handshake matters, so an HTTP server stands for the store too.
	server := func(greeted *atomic.Bool) string {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.TLS = mutual(greeted)
		s.StartTLS()
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	env := []string{
		"IDEMPOTENCY_KEYS=orders avro:id observe", "IDEMPOTENCY_STORE=rediss://" + server(&atStore), "SCHEMA_REGISTRY_URL=https://" + server(&atRegistry), "UPSTREAM_TLS=on",
		"UPSTREAM_TLS_SERVER_NAME=kafka.test", "IDEMPOTENCY_STORE_TLS_SERVER_NAME=kafka.test", "SCHEMA_REGISTRY_TLS_SERVER_NAME=kafka.test",
	}
	var passwords []string
	for name, file := range map[string]string{
		"UPSTREAM_TLS_CA": "trust.p12", "UPSTREAM_TLS_CERT": "keys.jks",
		"LISTEN_TLS_CLIENT_CA": "trust-openssl.p12", "LISTEN_TLS_CERT": "legacy.p12",
		"IDEMPOTENCY_STORE_TLS_CA": "trust.p12", "IDEMPOTENCY_STORE_TLS_CERT": "bundle.pem",
		"SCHEMA_REGISTRY_TLS_CA": "trust.p12", "SCHEMA_REGISTRY_TLS_KEY": "openssl.p12",
	} {
		env = append(env, name+"_FILE="+made+file)
		passwords = append(passwords, strings.Replace(name, "_CERT", "_KEY", 1)+"_PASSWORD=changeit")
	}

	config := exec.Command(binary, "config")
	config.Env = append(append(os.Environ(), env...), "UPSTREAM_BROKERS="+brokers.ListenAddrs()[0])
	out, _ := config.CombinedOutput()
	if code := config.ProcessState.ExitCode(); code != 2 {
		t.Errorf("without passwords, oncegate config ends with %d", code)
	}
	for _, password := range passwords {
		if name, _, _ := strings.Cut(password, "="); !strings.Contains(string(out), ", and needs its password: set "+name) {
			t.Errorf("oncegate config does not ask for %s:\n%s", name, out)
		}
	}

	g := gate.Start(t, binary, brokers.ListenAddrs(), "127.0.0.1", append(env, passwords...)...)
	client := newClient(t, g.Bootstrap(), kgo.DialTLSConfig(mutual(&atClient)))
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte{0, 0, 0, 0, 1, 2}}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for side, greeted := range map[string]*atomic.Bool{"broker": &atBroker, "client": &atClient, "store": &atStore, "registry": &atRegistry} {
		wait.Until(t, "the "+side+" has accepted Oncegate's certificate", greeted.Load)
	}
}
