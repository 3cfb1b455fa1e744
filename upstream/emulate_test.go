package upstream

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/upstream/internal/dial"
)

// startPlain starts a broker that gives out no producer ids, and knows no batch that has one.
func startPlain(t *testing.T, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	k := fake.Start(t, append([]kfake.Opt{kfake.SeedTopics(1, "orders")}, opts...)...)
	k.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		r := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		r.ErrorCode = kerr.UnsupportedVersion.Code
		return r, nil, true
	})
	k.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		for _, topic := range req.(*kmsg.ProduceRequest).Topics {
			for _, p := range topic.Partitions {
				var b kmsg.RecordBatch
				if err := b.ReadFrom(p.Records); err != nil || b.ProducerID >= 0 {
					t.Errorf("a batch reached the broker with producer id %d: %v", b.ProducerID, err)
				}
			}
		}
		return nil, nil, false
	})
	return k
}

// through returns a client that connects through d.
func through(t *testing.T, d *Dialer, k *kfake.Cluster, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(k.ListenAddrs()...), kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) { return d.Dial(ctx, addr) }),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// stored returns the values in the topic, in order.
func stored(t *testing.T, k *kfake.Cluster) string {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(k.ListenAddrs()...), kgo.ConsumeTopics("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var values []string
	end := k.PartitionInfo("orders", 0).HighWatermark
	for int64(len(values)) < end {
		client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return strings.Join(values, " ")
}

// An idempotent client works unchanged with brokers that have no idempotence, whether they say so or
// only refuse the request.
func TestEmulate(t *testing.T) {
	t.Parallel()
	old := kversion.V2_6_0()
	old.SetMaxKeyVersion(int16(kmsg.InitProducerID), -1)
	for name, opts := range map[string][]kfake.Opt{"refused": nil, "unknown": {kfake.MaxVersions(old)}} {
		t.Run(name, func(t *testing.T) {
			k := startPlain(t, opts...)
			cfg, logs := configFor(k.ListenAddrs()...)
			cfg.Idempotence = AskBrokers
			client := through(t, NewDialer(cfg), k)
			for _, value := range []string{"a", "b", "c"} {
				if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			if got := stored(t, k); got != "a b c" {
				t.Errorf("stored %q", got)
			}
			if logs.FilterMessageSnippet("the brokers have no idempotence").Len() != 1 {
				t.Error("the log doesn't say that Oncegate checks sequences")
			}
		})
	}
}

// A broker with idempotence is left alone.
func TestDontEmulate(t *testing.T) {
	t.Parallel()
	k := fake.Start(t)
	cfg, _ := configFor(k.ListenAddrs()...)
	cfg.Idempotence = AskBrokers
	d := NewDialer(cfg)
	conn, err := connect(t, d, k.ListenAddrs()[0])
	if _, ok := conn.(*net.TCPConn); err != nil || !ok || d.Emulates() {
		t.Errorf("a %T, %v, %v", conn, err, d.Emulates())
	}
}

// A broker that closes the connection may only be stopping. That doesn't prove that it has no
// idempotence. A controller takes no messages, so it proves nothing either.
func TestEmulateOnlyOnProof(t *testing.T) {
	t.Parallel()
	k := fake.Start(t)
	k.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		return nil, errors.New("stopping"), true
	})
	cfg, _ := configFor(k.ListenAddrs()...)
	cfg.Idempotence = AskBrokers
	d := NewDialer(cfg)
	if _, err := connect(t, d, k.ListenAddrs()[0]); err != nil || d.Emulates() {
		t.Errorf("a broker that closes the connection: %v, %v", err, d.Emulates())
	}
	controller := kversion.V2_6_0()
	controller.SetMaxKeyVersion(int16(kmsg.InitProducerID), -1)
	controller.SetMaxKeyVersion(int16(kmsg.Produce), -1)
	other := fake.Start(t, kfake.MaxVersions(controller))
	d = NewDialer(cfg)
	if _, err := connect(t, d, other.ListenAddrs()[0]); err == nil || !strings.Contains(err.Error(), "controller") || d.Emulates() {
		t.Errorf("a controller: %v, %v", err, d.Emulates())
	}
}

// losing is a network on which the answers to some requests get lost: the connection breaks.
type losing struct {
	net.Conn
	lose *atomic.Bool
}

func (c losing) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.lose.CompareAndSwap(true, false) {
		c.Close()
		return 0, net.ErrClosed
	}
	return n, err
}

// lossy returns a Config without idempotence, on a network that loses an answer if lose is set.
func lossy(k *kfake.Cluster, lose *atomic.Bool) Config {
	cfg, _ := configFor(k.ListenAddrs()...)
	cfg.Idempotence = ByOncegate
	cfg.Network = func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dial.TCP(ctx, addr)
		return losing{conn, lose}, err
	}
	return cfg
}

func produce(t *testing.T, client *kgo.Client, values ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for _, value := range values {
		if err := client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatalf("%s: %v", value, err)
		}
	}
}

// If the answer to a batch gets lost, the log shows whether the batch is stored.
func TestEmulateLostAnswers(t *testing.T) {
	t.Parallel()
	for _, reaches := range []bool{true, false} {
		k := startPlain(t)
		var lose, refuse atomic.Bool
		k.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			if refuse.CompareAndSwap(true, false) {
				return nil, net.ErrClosed, true // the broker closes the connection
			}
			return nil, nil, false
		})
		client := through(t, NewDialer(lossy(k, &lose)), k)
		produce(t, client, "a", "b")
		if reaches {
			lose.Store(true)
		} else {
			refuse.Store(true)
		}
		produce(t, client, "b", "c")
		if got := stored(t, k); got != "a b b c" {
			t.Errorf("the batch reaches the broker: %v: stored %q", reaches, got)
		}
	}
}

// A client uses a sequence again for another message, as kafkajs does after an error. Kafka would
// acknowledge it and store nothing. Oncegate must store it.
func TestEmulateSequenceUsedAgain(t *testing.T) {
	t.Parallel()
	k := startPlain(t)
	client := through(t, NewDialer(lossy(k, new(atomic.Bool))), k)
	produce(t, client, "a")
	client.PurgeTopicsFromProducing("orders") // it begins with sequence 0 again
	produce(t, client, "b", "c")
	if got := stored(t, k); got != "a b c" {
		t.Errorf("stored %q", got)
	}
}

// A broker stands still longer than a search waits for a lost batch. When it answers again, it still has
// to store the batch.
func TestEmulateBrokerStandsStill(t *testing.T) {
	k := startPlain(t)
	client := through(t, NewDialer(lossy(k, new(atomic.Bool))), k)
	produce(t, client, "a")
	direct := through(t, nil, k, kgo.Dialer(nil), kgo.MaxVersions(kversion.V3_0_0()))
	late := make(chan error, 1)
	k.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
			k.DropControl()
			time.Sleep(emulate.Settle*time.Millisecond + 100*time.Millisecond)
			time.AfterFunc(200*time.Millisecond, func() {
				answer, err := direct.Broker(0).Request(t.Context(), req)
				if err == nil {
					err = kerr.ErrorForCode(answer.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
				}
				late <- err
			})
			return nil, nil, false
		})
		return nil, net.ErrClosed, true
	})
	produce(t, client, "b", "c")
	if err := <-late; err != nil {
		t.Fatal(err)
	}
	if got := stored(t, k); got != "a b c" {
		t.Errorf("stored %q", got)
	}
}

// After a restart, Oncegate finds the batches of the earlier process by their marks.
func TestEmulateAfterRestart(t *testing.T) {
	t.Parallel()
	k := startPlain(t)
	var lose atomic.Bool
	var current atomic.Pointer[Dialer]
	current.Store(NewDialer(lossy(k, &lose)))
	client := through(t, nil, k, kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) { return current.Load().Dial(ctx, addr) }))
	produce(t, client, "a", "b")
	current.Store(NewDialer(lossy(k, &lose)))
	lose.Store(true)
	produce(t, client, "b", "c")
	if got := stored(t, k); got != "a b b c" {
		t.Errorf("stored %q", got)
	}
}

// Without the right to read, nobody can tell whether a batch is stored. The settings say what happens
// to it.
func TestEmulateWithoutRead(t *testing.T) {
	t.Parallel()
	for _, fail := range []bool{false, true} {
		k := startPlain(t)
		var lose, guarded atomic.Bool
		guarded.Store(true)
		k.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			r := req.ResponseKind().(*kmsg.FetchResponse)
			for _, topic := range req.(*kmsg.FetchRequest).Topics {
				p := kmsg.NewFetchResponseTopicPartition()
				p.ErrorCode = kerr.TopicAuthorizationFailed.Code
				r.Topics = append(r.Topics, kmsg.FetchResponseTopic{Topic: topic.Topic, Partitions: []kmsg.FetchResponseTopicPartition{p}})
			}
			return r, nil, guarded.Load()
		})
		cfg := lossy(k, &lose)
		cfg.FailAmbiguous = fail
		client := through(t, NewDialer(cfg), k)
		produce(t, client, "a")
		lose.Store(true)
		err := client.ProduceSync(t.Context(), kgo.StringRecord("b")).FirstErr()
		guarded.Store(false)
		want := "a b b"
		if fail {
			want = "a b"
		}
		if got := stored(t, k); got != want || errors.Is(err, kerr.PolicyViolation) != fail {
			t.Errorf("UPSTREAM_AMBIGUOUS=fail: %v: stored %q, %v", fail, got, err)
		}
	}
}

// If the broker doesn't keep Oncegate's marks, an equal batch in the log may be the one that is looked for.
func TestEmulateWithoutMarks(t *testing.T) {
	t.Parallel()
	k := startPlain(t)
	k.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		wire.StampBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records, -1, -1, -1)
		return nil, nil, false
	})
	var lose atomic.Bool
	cfg := lossy(k, &lose)
	cfg.FailAmbiguous = true
	client := through(t, NewDialer(cfg), k)
	produce(t, client, "a")
	lose.Store(true)
	err := client.ProduceSync(t.Context(), kgo.StringRecord("b")).FirstErr()
	if got := stored(t, k); got != "a b" || !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("stored %q, %v", got, err)
	}
}

// A client may send several requests before it reads an answer.
func TestEmulatePipelined(t *testing.T) {
	t.Parallel()
	k := startPlain(t)
	cfg, _ := configFor(k.ListenAddrs()...)
	cfg.Idempotence = ByOncegate
	conn, err := connect(t, NewDialer(cfg), k.ListenAddrs()[0])
	if err != nil {
		t.Fatal(err)
	}
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	const requests = 5
	for i := range requests {
		if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), int32(i))); err != nil {
			t.Fatal(err)
		}
	}
	answers := bufio.NewReader(conn)
	for i := range requests {
		answer, err := readFrame(answers, nil)
		if err != nil || binary.BigEndian.Uint32(answer[prefix:]) != uint32(i) {
			t.Fatalf("answer %d: %v", i, err)
		}
	}
}

// If the broker closes the connection while a client is still writing, the client gets the answers
// that came before.
func TestEmulateEndWhileWriting(t *testing.T) {
	t.Parallel()
	k := startPlain(t)
	k.ControlKey(int16(kmsg.ListGroups), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, net.ErrClosed, true })
	cfg, _ := configFor(k.ListenAddrs()...)
	cfg.Idempotence = ByOncegate
	conn, err := connect(t, NewDialer(cfg), k.ListenAddrs()[0])
	if err != nil {
		t.Fatal(err)
	}
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	var requests []byte
	for _, req := range []kmsg.Request{kmsg.NewPtrApiVersionsRequest(), kmsg.NewPtrListGroupsRequest()} {
		requests = kmsg.NewRequestFormatter().AppendRequest(requests, req, 1)
	}
	if _, err := conn.Write(append(requests, make([]byte, 1<<20)...)); err != nil {
		t.Fatal(err)
	}
	answers := bufio.NewReader(conn)
	if _, err := readFrame(answers, nil); err != nil {
		t.Error(err)
	}
	if _, err := readFrame(answers, nil); err != io.EOF {
		t.Errorf("%v, want the end of the connection", err)
	}
}

// A transactional producer gets an error that it doesn't retry.
func TestEmulateRefusesTransactions(t *testing.T) {
	t.Parallel()
	k := startPlain(t)
	cfg, _ := configFor(k.ListenAddrs()...)
	cfg.Idempotence = ByOncegate
	client := through(t, NewDialer(cfg), k, kgo.TransactionalID("orders"))
	err := client.BeginTransaction()
	if err == nil {
		err = client.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr()
	}
	if err == nil || !strings.Contains(err.Error(), kerr.ClusterAuthorizationFailed.Message) {
		t.Errorf("%v", err)
	}
}
