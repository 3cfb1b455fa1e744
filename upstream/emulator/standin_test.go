package emulator

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/upstream/dial"
)

// Some services offer only old versions of Fetch, or only new ones. A lost answer must not stop a
// producer for ever.
func TestEmulateWithOtherFetchVersions(t *testing.T) {
	t.Parallel()
	for name, offered := range map[string]kmsg.ApiVersionsResponseApiKey{"old": {MaxVersion: 6}, "new": {MinVersion: 11, MaxVersion: 13}} {
		t.Run(name, func(t *testing.T) {
			fake.InBubble(t, func(t *testing.T) {
				k := fake.StartPlain(t)
				var lose atomic.Bool
				d := lossy(t, &lose)
				greeting, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), fake.Through(t, fake.Dial(t), k))
				if err != nil {
					t.Fatal(err)
				}
				offered.ApiKey = int16(kmsg.Fetch)
				for i, key := range greeting.ApiKeys {
					if key.ApiKey == offered.ApiKey {
						greeting.ApiKeys[i] = offered
					}
				}
				k.ControlKey(int16(kmsg.ApiVersions), func(req kmsg.Request) (kmsg.Response, error, bool) {
					k.KeepControl()
					r := req.ResponseKind().(*kmsg.ApiVersionsResponse)
					r.ApiKeys = greeting.ApiKeys
					return r, nil, true
				})
				var refused atomic.Int32
				k.ControlKey(offered.ApiKey, func(req kmsg.Request) (kmsg.Response, error, bool) {
					k.KeepControl()
					v := req.GetVersion()
					return nil, net.ErrClosed, (v < offered.MinVersion || v > offered.MaxVersion) && refused.Add(1) < 4 // or the test would hang
				})
				client := through(t, d, k)
				produce(t, client, "a")
				lose.Store(true)
				produce(t, client, "b", "c")
				if got := fake.Stored(t, k); got != "a b c" || refused.Load() > 0 {
					t.Errorf("stored %q, after %d requests in a version that isn't offered", got, refused.Load())
				}
			})
		})
	}
}

// byHand is a producer whose batches the test numbers.
type byHand struct {
	t      *testing.T
	dialer *dialer
	conn   net.Conn
	id     int64
	value  string // of each record
}

// newByHand starts a broker with so many partitions, and connects through a standIn.
func newByHand(t *testing.T, partitions int32) (*byHand, *kfake.Cluster) {
	t.Helper()
	k := fake.Start(t, kfake.SeedTopics(partitions, "orders"))
	d := lossy(t, new(atomic.Bool))
	conn, err := connect(t, d, k.ListenAddrs()[0])
	if err != nil {
		t.Fatal(err)
	}
	return &byHand{t: t, dialer: d, conn: conn, id: d.newID()}, k
}

// request returns a request with a record for each partition.
func (p *byHand) request(sequence int32, partitions ...int32) *kmsg.ProduceRequest {
	now := time.Now().UnixMilli()
	b := batches.Of(kmsg.RecordBatch{PartitionLeaderEpoch: -1, FirstTimestamp: now, MaxTimestamp: now, ProducerID: p.id, FirstSequence: sequence}, kmsg.Record{Value: []byte(p.value)})
	req := &kmsg.ProduceRequest{Version: 7, Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: "orders"}}}
	for _, index := range partitions {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: index, Records: bytes.Clone(b)})
	}
	return req
}

// write sends such a request, and expects an error code for all partitions. It returns the last one's offset.
func (p *byHand) write(sequence int32, want int16, partitions ...int32) (offset int64) {
	p.t.Helper()
	answer, err := dial.RoundTrip(p.t.Context(), p.conn, "test", p.request(sequence, partitions...))
	if err != nil {
		p.t.Fatal(err)
	}
	for _, told := range answer.(*kmsg.ProduceResponse).Topics[0].Partitions {
		if told.ErrorCode != want {
			p.t.Errorf("sequence %d, partition %d: code %d, want %d", sequence, told.Partition, told.ErrorCode, want)
		}
		offset = told.BaseOffset
	}
	return offset
}

// Oncegate writes other records into one of its slots, to learn what fills it. That must store
// nothing. A client that does the same has used a sequence again, and its records are new.
func TestEmulateOtherRecordsInASlot(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, _ := newByHand(t, 1)
		leased := p.dialer.LeaseID()
		for id, further := range map[int64]int64{leased: 0, p.id: 1} {
			p.id, p.value = id, "a"
			first := p.write(0, 0, 0)
			p.value = "b"
			if second := p.write(0, 0, 0); second != first+further {
				t.Errorf("leased: %t; offsets %d and %d", id == leased, first, second)
			}
		}
	})
}

// librdkafka sends a request for each partition. After a restart of Oncegate, only the first one has
// to wait for what the earlier process has sent.
func TestEmulateWaitsOnceAfterRestart(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		const partitions, settle = 20, emulate.Settle * time.Millisecond
		p, _ := newByHand(t, partitions)
		p.id = 7                     // from the earlier process
		time.Sleep(time.Millisecond) // the stand-in's clock starts at 0, which also means never
		began := time.Now()
		for index := range int32(partitions) {
			p.write(1, 0, index)
		}
		if took := time.Since(began); took < settle*9/10 || took > settle*11/10 {
			t.Errorf("it took %v, want about %v", took, settle)
		}
	})
}

// A request for many quiet partitions must not cost a round trip for each.
func TestEmulateAsksForAllEndsAtOnce(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, k := newByHand(t, 5)
		var asked atomic.Int32
		k.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			asked.Add(1)
			return nil, nil, false
		})
		if p.write(0, 0, 0, 1, 2, 3, 4); asked.Load() != 1 {
			t.Errorf("%d questions, want 1", asked.Load())
		}
	})
}

// Kafka has deleted a producer's last batch, and has refused the next one. If the one behind that
// were stored, the refused one would never be.
func TestEmulateNoGapBehindDeletedRecords(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, _ := newByHand(t, 1)
		p.write(0, 0, 0)
		remove := kmsg.NewPtrDeleteRecordsRequest()
		remove.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}}}
		if _, err := dial.RoundTrip(t.Context(), p.conn, "test", remove); err != nil {
			t.Fatal(err)
		}
		p.write(2, kerr.OutOfOrderSequenceNumber.Code, 0)
		p.write(1, 0, 0)
		p.write(2, 0, 0)
	})
}

// refuseEnd makes the broker refuse the next question for an offset, as a new leader does.
func refuseEnd(k *kfake.Cluster) {
	k.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		r.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.LeaderNotAvailable.Code}}}}
		return r, nil, true
	})
}

// A producer that isn't known sends two batches to a quiet partition. The first is refused, because
// the broker doesn't tell the end of the log. If the second were stored, the first would never be.
func TestEmulateNoGapWithoutTheEnd(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, k := newByHand(t, 1)
		p.write(0, 0, 0)
		e := p.conn.(*emulated).standIn.Emulator
		e.started = e.started.Add(-2 * staleEnd * time.Millisecond)
		p.id = 7 // forgotten, or from an earlier process
		refuseEnd(k)
		p.write(1, kerr.NotLeaderForPartition.Code, 0)
		p.write(2, kerr.OutOfOrderSequenceNumber.Code, 0)
		p.write(1, 0, 0)
		p.write(2, 0, 0)
	})
}

// A producer was idle for an hour. Then its second batch arrives before the first, as after a leader
// has moved. If it were stored, the first would never be.
func TestEmulateNoGapAfterAPause(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		p, _ := newByHand(t, 1)
		p.write(0, 0, 0)
		e := p.conn.(*emulated).standIn.Emulator
		e.started = e.started.Add(-time.Hour)
		p.write(2, kerr.OutOfOrderSequenceNumber.Code, 0)
		p.write(1, 0, 0)
		p.write(2, 0, 0)
	})
}
