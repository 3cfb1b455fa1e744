package proxy_test

import (
	"bytes"
	"errors"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/upstream"
)

// twice sends a message over two connections, one after the other.
func twice(r *Rig, t *testing.T) {
	t.Helper()
	for range 2 {
		Expect(t, "answer", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "a", Recent)))[0].Code, 0)
	}
}

func TestProtectedClientsCauseNoNotice(t *testing.T) {
	t.Parallel()
	for _, r := range []*Rig{NewRig(t), NewRuledRig(t)} {
		twice(r, t)
		r.Deliver(t, "b")
		r.Dial(t).Produce(ProduceRequest(9, 1, Batch{PID: -1, Epoch: -1, First: -1})) // no records; the broker refuses it
		r.NoticeLosses()
		Expect(t, "notices", r.Notices(), []proxy.Notice{})
	}
}

func TestUnprotectedClientsAreNamed(t *testing.T) {
	t.Parallel()
	t.Run("acks=0", func(t *testing.T) {
		r := NewRuledRig(t, func(c *proxy.Config) { c.IDs.Rules[0].Observe = true })
		for i := range int64(2) {
			c := r.Dial(t)
			c.Send(ProduceRequest(9, 0, Plain(0, "a", Recent)))
			Expect(t, "log end", c.End(0), i+1)
		}
		if r.SaidOnce(t, "not protected: it wants no answer", "acks=all").ClientID == "" {
			t.Error("the client is not named")
		}
		r.SaidOnce(t, "not applied to a client that wants no answer", "acks=all")
	})
	t.Run("no idempotence", func(t *testing.T) {
		r := NewRig(t, func(c *proxy.Config) {
			c.Dialer = upstream.NewDialer(upstream.Config{Idempotence: upstream.ByOncegate, Log: c.Log})
		})
		r.SaidOnce(t, "checks sequence numbers itself", "one replica")
	})
	t.Run("STAMP=off", func(t *testing.T) {
		r := NewRig(t, func(c *proxy.Config) { c.Stamp = false })
		twice(r, t)
		r.SaidOnce(t, "STAMP is off", "STAMP=on")
	})
	t.Run("no producer ids", func(t *testing.T) {
		r := NewRuledRig(t)
		r.Broker.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			a := req.ResponseKind().(*kmsg.InitProducerIDResponse)
			a.ErrorCode = 31 // CLUSTER_AUTHORIZATION_FAILED
			return a, nil, true
		})
		twice(r, t)
		r.SaidOnce(t, "Oncegate can't add one", "check kafka")
		r.SaidOnce(t, "give Oncegate no producer ids", "WRITE")
	})
	t.Run("the kernel does not tell", func(t *testing.T) {
		r := NewRig(t)
		r.NoticeKernel(errors.New("no SIOCOUTQ"))
		r.SaidOnce(t, "this system does not tell", "gVisor")
	})
}

func TestRulesThatAreNotAppliedAreNamed(t *testing.T) {
	t.Parallel()
	for _, observe := range []bool{false, true} {
		r := NewRig(t, ByHeader, func(c *proxy.Config) { c.IDs.Rules[0].Observe = observe })
		twice(r, t)
		Expect(t, "topic", r.SaidOnce(t, "messages that have no id", "match exactly").Topic, Topic)

		client := r.Client(t, kgo.TransactionalID("t"))
		if err := errors.Join(client.BeginTransaction(), client.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr(), client.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
			t.Fatal(err)
		}
		r.SaidOnce(t, "writes in transactions", "transactional.id")
	}
}

func TestBatchTooLargeForARuleIsNamed_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for _, observe := range []bool{false, true} {
		r := NewRig(t, ByHeader, NotFilling, func(c *proxy.Config) { c.IDs.Rules[0].Observe = observe })
		twice(r, t) // another notice about the topic must not hide this one
		client := r.Client(t, kgo.ProducerBatchMaxBytes(64<<20), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		err := client.ProduceSync(t.Context(), kgo.SliceRecord(bytes.Repeat([]byte{0}, 33<<20))).FirstErr()
		if observe && err != nil || !observe && !errors.Is(err, kerr.MessageTooLarge) {
			t.Fatalf("with observe=%t, the error is %v", observe, err)
		}
		r.SaidOnce(t, "too large to read", "32 MiB")
	}
}

// Old brokers can't tell the ids of topics, and some services tell zeros. Clients can write all the same.
func TestMissingTopicIDsAreNamed(t *testing.T) {
	t.Parallel()
	for _, versions := range []*kversion.Versions{kversion.V2_7_0(), kversion.V3_9_0()} {
		broker := fake.Start(t, kfake.SeedTopics(1, Topic), kfake.MaxVersions(versions))
		host, port, _ := net.SplitHostPort(broker.ListenAddrs()[0])
		number, _ := strconv.Atoi(port)
		broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			broker.KeepControl()
			a := req.ResponseKind().(*kmsg.MetadataResponse)
			a.Brokers = []kmsg.MetadataResponseBroker{{Host: host, Port: int32(number)}}
			a.Topics = []kmsg.MetadataResponseTopic{{Topic: kmsg.StringPtr(Topic), Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)}}
			return a, nil, true
		})
		r := NewRigBefore(t, broker, broker.ListenAddrs(), ByContent, NotFilling)
		for range 2 {
			Expect(t, "answer", r.Dial(t).Produce(ProduceRequest(8, 1, Plain(0, "a", Recent)))[0].Code, 0)
		}
		r.SaidOnce(t, "it needs Kafka 2.8", "Kafka 2.8")
	}
}

// A service does not tell anybody whether a topic is compacted. A rule by content is enforced all the same.
func TestContentWithoutDescribeConfigs(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, NotFilling)
	r.Broker.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		a := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		a.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: 42}}
		return a, nil, true
	})
	twice(r, t)
	Expect(t, "log end", r.Direct(t).End(0), 1)
	r.SaidOnce(t, "rule by content is compacted", "DESCRIBE_CONFIGS")
}

func TestAShorterWindowIsNamed(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, func(c *proxy.Config) { c.IDs.Bytes = 3 * ids.IDBytes })
	Expect(t, "answer", r.Insist(t, Plain(0, "abcde", Recent)).Code, 0)
	if n := r.SaidOnce(t, "ids were forgotten before", "IDEMPOTENCY_BYTES="); !strings.Contains(n.Detail, "the real window is") {
		t.Errorf("it does not say how long keys are kept: %+v", n)
	}
}
