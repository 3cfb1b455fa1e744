package proxy

import (
	"bytes"
	"errors"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/tier"
	"github.com/oncegate/oncegate/upstream"
)

// saidOnce returns the one notice that contains a text. The log must have it once, with the remedy.
func (r *rig) saidOnce(t *testing.T, what, remedy string) Notice {
	t.Helper()
	r.logged(t, what)
	var found []Notice
	for _, n := range r.Notices() {
		if strings.Contains(n.What, what) {
			found = append(found, n)
		}
	}
	if len(found) != 1 || !strings.Contains(found[0].Remedy, remedy) {
		t.Fatalf("want one notice with %q and %q, got %+v", what, remedy, r.Notices())
	}
	expect(t, "lines in the log", r.logs.FilterMessage(found[0].What).FilterField(zap.String("remedy", found[0].Remedy)).Len(), 1)
	return found[0]
}

// twice sends a message over two connections, one after the other.
func (r *rig) twice(t *testing.T) {
	t.Helper()
	for range 2 {
		expect(t, "answer", r.dial(t).produce(produceRequest(9, 1, plain(0, "a", recent)))[0].code, 0)
	}
}

func TestProtectedClientsCauseNoNotice(t *testing.T) {
	t.Parallel()
	for _, r := range []*rig{newRig(t), newKeyedRig(t)} {
		r.twice(t)
		r.deliver(t, "b")
		r.dial(t).produce(produceRequest(9, 1, testBatch{pid: -1, epoch: -1, first: -1})) // no records; the broker refuses it
		r.noticeLosses()
		expect(t, "notices", r.Notices(), []Notice{})
	}
}

func TestUnprotectedClientsAreNamed(t *testing.T) {
	t.Parallel()
	t.Run("acks=0", func(t *testing.T) {
		r := newKeyedRig(t, func(c *Config) { c.Keys.Rules[0].Observe = true })
		for i := range int64(2) {
			c := r.dial(t)
			c.send(produceRequest(9, 0, plain(0, "a", recent)))
			expect(t, "log end", c.end(0), i+1)
		}
		if r.saidOnce(t, "not protected: it wants no answer", "acks=all").ClientID == "" {
			t.Error("the client is not named")
		}
		r.saidOnce(t, "not applied to a client that wants no answer", "acks=all")
	})
	t.Run("no idempotence", func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Dialer = upstream.NewDialer(upstream.Config{Idempotence: upstream.ByOncegate, Log: c.Log})
		})
		r.saidOnce(t, "recognises retries alone", "one replica")
	})
	t.Run("STAMP=off", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Stamp = false })
		r.twice(t)
		r.saidOnce(t, "STAMP is off", "STAMP=on")
	})
	t.Run("no producer ids", func(t *testing.T) {
		r := newKeyedRig(t)
		r.broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.broker.KeepControl()
			a := req.ResponseKind().(*kmsg.InitProducerIDResponse)
			a.ErrorCode = 31 // CLUSTER_AUTHORIZATION_FAILED
			return a, nil, true
		})
		r.twice(t)
		r.saidOnce(t, "Oncegate can't add one", "check kafka")
		r.saidOnce(t, "give Oncegate no producer ids", "WRITE")
	})
	t.Run("the kernel does not tell", func(t *testing.T) {
		r := newRig(t)
		r.noticeKernel(errors.New("no SIOCOUTQ"))
		r.saidOnce(t, "this system does not tell", "gVisor")
	})
}

func TestRulesThatAreNotAppliedAreNamed(t *testing.T) {
	t.Parallel()
	for _, observe := range []bool{false, true} {
		r := newRig(t, byHeader, func(c *Config) { c.Keys.Rules[0].Observe = observe })
		r.twice(t)
		expect(t, "topic", r.saidOnce(t, "messages that have no id", "match exactly").Topic, testTopic)

		client := r.client(t, kgo.TransactionalID("t"))
		if err := errors.Join(client.BeginTransaction(), client.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr(), client.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
			t.Fatal(err)
		}
		r.saidOnce(t, "writes in transactions", "transactional.id")
	}
}

func TestBatchTooLargeForARuleIsNamed(t *testing.T) {
	tier.WithoutRace(t)
	t.Parallel()
	for _, observe := range []bool{false, true} {
		r := newRig(t, byHeader, func(c *Config) { c.Keys.Rules[0].Observe = observe })
		r.twice(t) // another notice about the topic must not hide this one
		client := r.client(t, kgo.ProducerBatchMaxBytes(64<<20), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		if err := client.ProduceSync(t.Context(), kgo.SliceRecord(bytes.Repeat([]byte{0}, 33<<20))).FirstErr(); err != nil {
			t.Fatal(err)
		}
		r.saidOnce(t, "too large to read", "32 MiB")
	}
}

// Old brokers can't tell the ids of topics, and some services tell zeros. Clients can write all the same.
func TestMissingTopicIDsAreNamed(t *testing.T) {
	t.Parallel()
	for _, versions := range []*kversion.Versions{kversion.V2_7_0(), kversion.V3_9_0()} {
		broker := fake.Start(t, kfake.SeedTopics(1, testTopic), kfake.MaxVersions(versions))
		host, port, _ := net.SplitHostPort(broker.ListenAddrs()[0])
		number, _ := strconv.Atoi(port)
		broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			broker.KeepControl()
			a := req.ResponseKind().(*kmsg.MetadataResponse)
			a.Brokers = []kmsg.MetadataResponseBroker{{Host: host, Port: int32(number)}}
			a.Topics = []kmsg.MetadataResponseTopic{{Topic: kmsg.StringPtr(testTopic), Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)}}
			return a, nil, true
		})
		r := newRigBefore(t, broker, broker.ListenAddrs(), byContent)
		for range 2 {
			expect(t, "answer", r.dial(t).produce(produceRequest(8, 1, plain(0, "a", recent)))[0].code, 0)
		}
		r.saidOnce(t, "give topics no ids", "Kafka 2.8")
	}
}

// Oncegate may not ask whether a topic is compacted. A rule by content is enforced all the same.
func TestContentWithoutDescribeConfigs(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	r.broker.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		a := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		a.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: 29}}
		return a, nil, true
	})
	r.twice(t)
	expect(t, "log end", r.direct(t).end(0), 1)
	r.saidOnce(t, "rule by content is compacted", "DESCRIBE_CONFIGS")
}

func TestAShorterWindowIsNamed(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t, func(c *Config) { c.Keys.Bytes = 3 * keys.KeyBytes })
	expect(t, "answer", r.insist(t, plain(0, "abcde", recent)).code, 0)
	if n := r.saidOnce(t, "ids were forgotten before", "IDEMPOTENCY_BYTES="); !strings.Contains(n.Detail, "the real window is") {
		t.Errorf("it does not say how long keys are kept: %+v", n)
	}
}
