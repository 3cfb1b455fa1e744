package security

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
)

// run returns what a command prints, and fails the test if it has an error.
func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// produceThrough starts Oncegate with nothing but a file of properties, and sends a value through it.
func produceThrough(t *testing.T, properties, topic, value string) {
	t.Helper()
	g := gate.Start(t, binary, nil, "127.0.0.1", "UPSTREAM_PROPERTIES_FILE="+properties)
	if err := newClient(t, g.Bootstrap()).ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// One unchanged client.properties, for SASL_SSL with a JKS truststore from keytool, serves Kafka's
// console producer, the proxy, oncegate audit and oncegate check kafka.
func testClientProperties(t *testing.T, k *kafka.Cluster, ca *secured.Authority) {
	kafka.RequireTools(t, kafka.Tool("keytool"))
	const topic = "properties"
	k.CreateTopic(t, topic, 1, nil)
	// Kafka does not normalise the ² to a 2.
	secured.SetScram(t, k, kadm.ScramSha512, "bob", `m² "hush"; \`)
	m := &marks{dir: t.TempDir(), made: []string{"hush"}}
	truststore, brokers := filepath.Join(m.dir, "client.truststore.jks"), k.Addrs(secured.Secure)[0]
	run(t, exec.Command("keytool", "-importcert", "-noprompt", "-storetype", "JKS", "-keystore", truststore, "-storepass", "hush-hush", "-alias", "ca", "-file", ca.CAFile()))
	text := fmt.Sprintf(`# For the cluster of the tests
bootstrap.servers=%s
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
    username="bob" \
    password="m\u00b2 \\"hush\\"; \\\\";
ssl.truststore.location=%s
ssl.truststore.password=hush-hush
acks=all
`, brokers, truststore)
	properties := m.file(t, "client.properties", text)

	console := k.Java("org.apache.kafka.tools.ConsoleProducer", "--bootstrap-server", brokers, "--command-config", properties, "--topic", topic, "--sync")
	console.Stdin = strings.NewReader("from the console\n")
	run(t, console)
	produceThrough(t, properties, topic, "through Oncegate")
	mustHold(t, k, topic, []string{"from the console", "through Oncegate"})

	// The controls show that both the truststore and the login are needed, and come from the file.
	for _, c := range []struct {
		file         string
		audit, check string
		works        bool
	}{
		{properties, `records: 2,`, `(?i)\bready\b`, true},
		{m.file(t, "untrusting", strings.ReplaceAll(text, "\nssl.", "\n#ssl.")), "unknown authority", "unknown authority", false},
		{m.file(t, "normalised", strings.ReplaceAll(text, `\u00b2`, "2")), "refuses the credentials", "refuses the credentials", false},
	} {
		for command, want := range map[string]string{"audit --topic " + topic: c.audit, "check kafka": c.check} {
			cmd := exec.Command(binary, append(strings.Fields(command), "--command-config", c.file)...)
			cmd.Env = append(os.Environ(), fmt.Sprintf("LISTEN_ADDRESS=127.0.0.1:%d", kafka.Ports(t, 1)), fmt.Sprintf("ADMIN_ADDRESS=127.0.0.1:%d", kafka.Ports(t, 1)), fmt.Sprintf("BROKER_LISTEN_BASE=%d", kafka.Ports(t, 3)), "BROKER_LISTEN_COUNT=3")
			out, err := cmd.CombinedOutput()
			if (err == nil) != c.works || !regexp.MustCompile(want).Match(out) {
				t.Errorf("oncegate %s with %s must say %q: %v\n%s", command, filepath.Base(c.file), want, err, out)
			}
			m.mustNotBeIn(t, command, string(out))
		}
	}
}

// One configuration of librdkafka, with a PKCS12 key store from openssl, serves kcat and the proxy.
func testLibrdkafkaProperties(t *testing.T, k *kafka.Cluster, ca *secured.Authority) {
	kafka.RequireTools(t, errors.Join(kafka.Tool("openssl"), kafka.Tool("kcat")))
	const topic, password = "librdkafka", `back\slash`
	k.CreateTopic(t, topic, 1, nil)
	m := &marks{dir: t.TempDir()}
	cert, key := ca.Issue(t, "librdkafka", time.Now().Add(time.Hour))
	store := filepath.Join(m.dir, "client.p12")
	run(t, exec.Command("openssl", "pkcs12", "-export", "-in", cert, "-inkey", key, "-passout", "pass:"+password, "-out", store))
	properties := m.file(t, "kcat.conf", fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=ssl\nssl.ca.location=%s\nssl.keystore.location=%s\nssl.keystore.password=%s\n",
		k.Addrs(secured.Mutual)[0], ca.CAFile(), store, password))
	run(t, exec.Command("kcat", "-F", properties, "-P", "-t", topic, m.file(t, "message", "from kcat")))
	produceThrough(t, properties, topic, "through Oncegate")
	mustHold(t, k, topic, []string{"from kcat", "through Oncegate"})
}
