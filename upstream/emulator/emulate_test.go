package emulator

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
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// If the answer to a batch gets lost, the log shows whether the batch is stored.
func TestEmulateLostAnswers(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		for _, reaches := range []bool{true, false} {
			k := fake.StartPlain(t)
			var lose, refuse atomic.Bool
			k.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
				k.KeepControl()
				if refuse.CompareAndSwap(true, false) {
					return nil, net.ErrClosed, true // the broker closes the connection
				}
				return nil, nil, false
			})
			client := through(t, lossy(t, &lose), k)
			produce(t, client, "a", "b")
			if reaches {
				lose.Store(true)
			} else {
				refuse.Store(true)
			}
			produce(t, client, "b", "c")
			if got := fake.Stored(t, k); got != "a b b c" {
				t.Errorf("the batch reaches the broker: %v: stored %q", reaches, got)
			}
		}
	})
}

// A client uses a sequence again for another message, as kafkajs does after an error. Kafka would
// acknowledge it and store nothing. Oncegate must store it.
func TestEmulateSequenceUsedAgain(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := fake.StartPlain(t)
		client := through(t, lossy(t, new(atomic.Bool)), k)
		produce(t, client, "a")
		client.PurgeTopicsFromProducing("orders") // it begins with sequence 0 again
		produce(t, client, "b", "c")
		if got := fake.Stored(t, k); got != "a b c" {
			t.Errorf("stored %q", got)
		}
	})
}

// A broker stands still longer than a search waits for a lost batch. When it answers again, it still has
// to store the batch.
func TestEmulateBrokerStandsStill(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := fake.StartPlain(t)
		client := through(t, lossy(t, new(atomic.Bool)), k)
		produce(t, client, "a")
		direct := fake.Through(t, fake.Dial(t), k, kgo.MaxVersions(kversion.V3_0_0()))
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
		if got := fake.Stored(t, k); got != "a b c" {
			t.Errorf("stored %q", got)
		}
	})
}

// After a restart, Oncegate finds the batches of the earlier process by their marks.
func TestEmulateAfterRestart(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := fake.StartPlain(t)
		var lose atomic.Bool
		var current atomic.Pointer[dialer]
		current.Store(lossy(t, &lose))
		client := through(t, nil, k, kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) { return current.Load().Dial(ctx, addr) }))
		produce(t, client, "a", "b")
		current.Store(lossy(t, &lose))
		lose.Store(true)
		produce(t, client, "b", "c")
		if got := fake.Stored(t, k); got != "a b b c" {
			t.Errorf("stored %q", got)
		}
	})
}

// Without the right to read, nobody can tell whether a batch is stored. The settings say what happens
// to it.
func TestEmulateWithoutRead(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		for _, fail := range []bool{false, true} {
			k := fake.StartPlain(t)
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
			d := lossy(t, &lose)
			d.cfg.FailAmbiguous = fail
			client := through(t, d, k)
			produce(t, client, "a")
			lose.Store(true)
			err := client.ProduceSync(t.Context(), kgo.StringRecord("b")).FirstErr()
			guarded.Store(false)
			want := "a b b"
			if fail {
				want = "a b"
			}
			if got := fake.Stored(t, k); got != want || errors.Is(err, kerr.PolicyViolation) != fail {
				t.Errorf("UPSTREAM_AMBIGUOUS=fail: %v: stored %q, %v", fail, got, err)
			}
		}
	})
}

// If the broker doesn't keep Oncegate's marks, an equal batch in the log may be the one that is looked for.
func TestEmulateWithoutMarks(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := fake.StartPlain(t)
		k.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			wire.StampBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records, -1, -1, -1)
			return nil, nil, false
		})
		var lose atomic.Bool
		d := lossy(t, &lose)
		d.cfg.FailAmbiguous = true
		client := through(t, d, k)
		produce(t, client, "a")
		lose.Store(true)
		err := client.ProduceSync(t.Context(), kgo.StringRecord("b")).FirstErr()
		if got := fake.Stored(t, k); got != "a b" || !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("stored %q, %v", got, err)
		}
	})
}

// A client may send several requests before it reads an answer.
func TestEmulatePipelined(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := fake.StartPlain(t)
		d := lossy(t, new(atomic.Bool))
		conn, err := connect(t, d, k.ListenAddrs()[0])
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
	})
}

// If the broker closes the connection while a client is still writing, the client gets the answers
// that came before.
func TestEmulateEndWhileWriting(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := fake.StartPlain(t)
		k.ControlKey(int16(kmsg.ListGroups), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, net.ErrClosed, true })
		d := lossy(t, new(atomic.Bool))
		conn, err := connect(t, d, k.ListenAddrs()[0])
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
	})
}

// A transactional producer gets an error that it doesn't retry.
func TestEmulateRefusesTransactions(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		k := fake.StartPlain(t)
		d := lossy(t, new(atomic.Bool))
		client := through(t, d, k, kgo.TransactionalID("orders"))
		err := client.BeginTransaction()
		if err == nil {
			err = client.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr()
		}
		if err == nil || !strings.Contains(err.Error(), kerr.ClusterAuthorizationFailed.Message) {
			t.Errorf("%v", err)
		}
	})
}
