package security

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
)

// Without credentials for the brokers, Oncegate is ready as soon as a broker can be reached. It
// learns the addresses of all brokers from the first client's metadata. Clients then authenticate
// to each broker themselves.
func testPassedOn(t *testing.T, k *kafka.Cluster) {
	g := gate.Start(t, binary, k.Addrs(secured.SASL), "127.0.0.1")
	if body := g.Page(t, "/readyz"); !strings.Contains(body, "clients log in to Kafka by themselves") || !strings.Contains(body, "requests: 0") {
		t.Errorf("/readyz: %s", body)
	}
	topic := fmt.Sprintf("passed-%d", time.Now().UnixNano())
	k.CreateTopic(t, topic, 2, nil)
	if a, b := k.Leader(t, topic, 0), k.Leader(t, topic, 1); a == b {
		t.Fatalf("broker %d leads both partitions", a)
	}
	var values []string
	scramAuth := scram.Auth{User: secured.User, Pass: secured.Secret}
	for name, m := range map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: secured.User, Pass: secured.Secret}.AsMechanism(),
		"SCRAM-SHA-256": scramAuth.AsSha256Mechanism(), "SCRAM-SHA-512": scramAuth.AsSha512Mechanism(),
	} {
		c := newClient(t, g.Bootstrap(), kgo.SASL(m), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		stored, err := produceFor(t.Context(), c, topic, name, 200*time.Millisecond)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		values = append(values, stored...)
	}
	for _, mechanism := range []sarama.SASLMechanism{sarama.SASLTypePlaintext, sarama.SASLTypeSCRAMSHA256, sarama.SASLTypeSCRAMSHA512} {
		name := fmt.Sprintf("%s by SaslHandshake v0", mechanism)
		p, err := sarama.NewSyncProducer([]string{g.Bootstrap()}, saramaConfig(mechanism, sarama.SASLHandshakeV0, secured.Secret))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for i := range 20 {
			value := fmt.Sprintf("%s %d", name, i)
			if _, _, err := p.SendMessage(&sarama.ProducerMessage{Topic: topic, Partition: int32(i % 2), Value: sarama.StringEncoder(value)}); err != nil {
				t.Errorf("%s: %v", name, err)
				break
			}
			values = append(values, value)
		}
		p.Close()
	}
	if out, err := kcat(t, "kcat", "-P", "-b", g.Bootstrap(), "-t", topic, "-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=PLAIN", "-X", "sasl.username="+secured.User, "-X", "sasl.password="+secured.Secret); err != nil {
		t.Errorf("kcat: %v\n%s", err, out)
	}
	mustHold(t, k, topic, append(values, "kcat"))
	if body := g.Page(t, "/readyz"); !strings.Contains(body, "from their requests: 2") {
		t.Errorf("/readyz: %s", body)
	}
	log := g.Log(t)
	for _, b := range k.Brokers() {
		if addr := b.Addr(secured.SASL); !strings.Contains(log, `"upstream": "`+addr) {
			t.Errorf("no listener for %s", addr)
		}
	}
	for _, bad := range []string{"WARN", "ERROR", secured.Secret} {
		if strings.Contains(log, bad) {
			t.Errorf("the log contains %q", bad)
		}
	}
	// The broker refuses a wrong password, and the client gets the broker's message.
	_, err := produceFor(t.Context(), newClient(t, g.Bootstrap(), kgo.SASL(plain.Auth{User: secured.User, Pass: "wrong"}.AsMechanism())), topic, "refused", time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "Invalid username or password") {
		t.Errorf("with a wrong password: %v", err)
	}
	if _, err := sarama.NewSyncProducer([]string{g.Bootstrap()}, saramaConfig(sarama.SASLTypeSCRAMSHA512, sarama.SASLHandshakeV0, "wrong")); err == nil {
		t.Error("with a wrong password, by SaslHandshake v0: no error")
	}
}

// saramaConfig returns a configuration with which sarama authenticates. With version 0 of
// SaslHandshake, the tokens have no Kafka header.
func saramaConfig(mechanism sarama.SASLMechanism, version int16, password string) *sarama.Config {
	cfg := sarama.NewConfig()
	cfg.Version = sarama.V2_8_0_0
	cfg.Producer.Return.Successes = true
	cfg.Producer.Partitioner = sarama.NewManualPartitioner
	cfg.Metadata.Retry.Max = 0
	cfg.ApiVersionsRequest = version > sarama.SASLHandshakeV0 // sarama accepts no other combination
	cfg.Net.SASL.Enable, cfg.Net.SASL.Version, cfg.Net.SASL.Mechanism = true, version, mechanism
	cfg.Net.SASL.User, cfg.Net.SASL.Password = secured.User, password
	cfg.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		if mechanism == sarama.SASLTypeSCRAMSHA256 {
			return &scramClient{hash: xdg.SHA256}
		}
		return &scramClient{hash: xdg.SHA512}
	}
	return cfg
}

type scramClient struct {
	hash xdg.HashGeneratorFcn
	*xdg.ClientConversation
}

func (s *scramClient) Begin(user, password, authz string) error {
	c, err := s.hash.NewClient(user, password, authz)
	if err == nil {
		s.ClientConversation = c.NewConversation()
	}
	return err
}

// kcat runs kcat, which uses librdkafka, and returns its output.
func kcat(t *testing.T, input string, args ...string) (string, error) {
	t.Helper()
	kafka.RequireTools(t, kafka.Tool("kcat"))
	cmd := exec.CommandContext(t.Context(), "timeout", append([]string{"15", "kcat"}, args...)...)
	cmd.Stdin = strings.NewReader(input + "\n")
	out, err := cmd.CombinedOutput()
	return string(out), err
}
