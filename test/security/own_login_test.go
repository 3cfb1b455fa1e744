package security

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tier"
)

var scramLogin = scram.Auth{User: secured.User, Pass: secured.Secret}

func TestClientsOwnLoginWithSCRAM_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	checkOwnLogins(t, map[string]sasl.Mechanism{"SCRAM-SHA-512": scramLogin.AsSha512Mechanism()})
}

func TestClientsOwnLogins_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	checkOwnLogins(t, map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: secured.User, Pass: secured.Secret}.AsMechanism(),
		"SCRAM-SHA-512": scramLogin.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: unsecured(time.Hour)(t, nil)}.AsMechanism(),
	})
}

// checkOwnLogins has clients without idempotence log in to Kafka themselves. They may only write to
// one topic. Brokers' answers get lost. With Oncegate, each message is stored once, though Oncegate
// has no login of its own. Without Oncegate, there are duplicates.
func checkOwnLogins(t *testing.T, logins map[string]sasl.Mechanism) {
	k := secured.Start(t, secured.NewAuthority(t), secured.Options{Brokers: 1, ACLs: true})
	const topic = "payments"
	k.CreateTopic(t, topic, 1, nil)
	write := kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite).Allow("User:" + secured.User).AllowHosts()
	if created, err := k.Admin().CreateACLs(t.Context(), write); err != nil || created[0].Err != nil {
		t.Fatal(err, created)
	}
	for name, login := range logins {
		t.Run(name, func(t *testing.T) {
			if n := loseAnswers(t, k, topic, name+" direct", login, false); n == 0 {
				t.Error("without Oncegate, there are no duplicates")
			}
			if n := loseAnswers(t, k, topic, name+" through Oncegate", login, true); n != 0 {
				t.Errorf("%d messages too many are stored", n)
			}
		})
	}
}

// loseAnswers produces messages, of which many are equal, while answers from the broker get
// lost. It returns how many copies too many are stored. It fails the test if there are too few.
func loseAnswers(t *testing.T, k *kafka.Cluster, topic, name string, login sasl.Mechanism, through bool) (tooMany int) {
	t.Helper()
	plan := kafka.Plan(t, "seed=3 limit=30 lose-ack=0.1 reset-ack=0.02 cut-after=0.02 cut-before=0.02")
	hop, err := faults.Listen("127.0.0.1:0", k.Addrs(secured.SASL)[0], plan)
	if err != nil {
		t.Fatal(err)
	}
	defer hop.Close()
	hop.Advertise = true
	server := hop.Addr()
	if through {
		g := gate.Start(t, binary, []string{server}, "127.0.0.1")
		server = g.Bootstrap()
		defer func() {
			if n := g.Metric(t, `oncegate_batches_total{result="unprotected"}`); n != 0 {
				t.Errorf("%d batches are not protected", n)
			}
		}()
	}
	c := newClient(t, server, kgo.SASL(login), kgo.DisableIdempotentWrite(), kgo.ClientID(name),
		kgo.RecordRetries(50), kgo.RetryTimeout(time.Minute), kgo.RecordDeliveryTimeout(time.Minute))
	sent := make(map[string]int)
	for i := range 200 {
		value := fmt.Sprintf("%s %d", name, i)
		if i%2 == 0 {
			value = name + " equal"
		}
		if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatalf("message %d: %v", i, err)
		}
		sent[value]++
	}
	if n := plan.Count(); n < 10 {
		t.Errorf("only %d faults happened", n)
	}
	stored := count(t, k, topic)
	for value, n := range sent {
		if stored[value] < n {
			t.Errorf("%q is stored %d times, and was acknowledged %d times", value, stored[value], n)
		}
		tooMany += stored[value] - n
	}
	return tooMany
}

// count returns how often each value is stored in a topic with one partition.
func count(t *testing.T, k *kafka.Cluster, topic string) map[string]int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ends, err := k.Admin().ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	end, _ := ends.Lookup(topic, 0)
	stored := make(map[string]int)
	c := newClient(t, k.Bootstrap()[0], kgo.ConsumeTopics(topic))
	for n := int64(0); n < end.Offset; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { stored[string(r.Value)]++; n++ })
	}
	return stored
}
