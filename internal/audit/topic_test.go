package audit_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/batches"
)

func TestMain(m *testing.M) { os.Exit(audited.Main(m)) }

// Records are read as they were written, with each compression, and with their
// sequence numbers.
func TestTopicReadsWhatWasWritten(t *testing.T) {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	cluster, reader := audited.Cluster(t)
	for name, codec := range codecs {
		t.Run(name, func(t *testing.T) {
			audited.CreateTopic(t, reader, name, 3, nil)
			writer := audited.Client(t, cluster, kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(5*time.Millisecond))
			var sent []*kgo.Record
			for i := range 3000 {
				r := &kgo.Record{
					Topic: name, Partition: int32(i % 3),
					Key: []byte(fmt.Sprint(i)), Value: []byte(strings.Repeat("v", i%400)),
					Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{byte(i)}}},
				}
				sent = append(sent, r)
				writer.Produce(audited.Context(t), r, nil)
			}
			if err := writer.Flush(audited.Context(t)); err != nil {
				t.Fatal(err)
			}
			var got [3][]audit.Entry
			for _, e := range audited.ReadAll(t, audited.Open(t, reader, name, audit.Selection{})) {
				got[e.Partition] = append(got[e.Partition], e)
			}
			for i, r := range sent {
				want := audit.Entry{
					Partition: r.Partition, Offset: int64(i / 3), Timestamp: r.Timestamp.UnixMilli(),
					Key: r.Key, Value: r.Value, Headers: []audit.Header{{Key: "h", Value: []byte{byte(i)}}},
					ProducerID: r.ProducerID, Epoch: r.ProducerEpoch, Sequence: int32(i / 3),
				}
				if e := got[r.Partition][i/3]; !reflect.DeepEqual(e, want) {
					t.Fatalf("record %d is %+v, not %+v", i, e, want)
				}
			}
		})
	}
}

func TestTopicSelection(t *testing.T) {
	cluster, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "orders", 2, nil)
	plain := audited.Client(t, cluster, kgo.DisableIdempotentWrite())
	start := time.UnixMilli(1_700_000_000_000)
	for i := range 20 {
		audited.Produce(t, plain, &kgo.Record{Topic: "orders", Partition: int32(i % 2), Value: []byte("x"), Timestamp: start.Add(time.Duration(i/2) * time.Second)})
	}
	if _, err := kadm.NewClient(client).DeleteRecords(audited.Context(t), kadm.Offsets{"orders": {1: {Topic: "orders", Partition: 1, At: 3}}}); err != nil {
		t.Fatal(err)
	}
	cases := []struct {
		name string
		s    audit.Selection
		want string
	}{
		{"all", audit.Selection{}, "0:0-10 1:3-10"},
		{"a partition", audit.Selection{Partitions: []int32{1, 1}}, "1:3-10"},
		{"offsets", audit.Selection{From: 2, To: 4}, "0:2-4 1:3-4"},
		{"beyond the end", audit.Selection{From: 100, To: 200}, "0:10-10 1:10-10"},
		{"before the start of the log", audit.Selection{To: 2}, "0:0-2 1:2-2"},
		{"time", audit.Selection{Since: start.Add(4 * time.Second), Until: start.Add(6 * time.Second)}, "0:4-6 1:4-6"},
		{"since the future", audit.Selection{Since: start.Add(time.Hour)}, "0:10-10 1:10-10"},
		{"until the past", audit.Selection{Until: start.Add(-time.Hour)}, "0:0-0 1:3-3"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			topic := audited.Open(t, client, "orders", c.s)
			var ranges []string
			var n int64
			for _, r := range topic.Ranges {
				ranges = append(ranges, fmt.Sprintf("%d:%d-%d", r.Partition, r.Start, r.End))
			}
			if got := strings.Join(ranges, " "); got != c.want {
				t.Errorf("reads %s, not %s", got, c.want)
			}
			for _, e := range audited.ReadAll(t, topic) {
				r := topic.Ranges[min(int(e.Partition), len(topic.Ranges)-1)]
				if e.Offset < r.Start || e.Offset >= r.End {
					t.Errorf("%v isn't in %+v", e.Place(), r)
				}
				if e.ProducerID != -1 || e.Sequence != -1 {
					t.Errorf("a record without producer id has %d, sequence %d", e.ProducerID, e.Sequence)
				}
				n++
			}
			if n != topic.Total() {
				t.Errorf("%d records were read, %d announced", n, topic.Total())
			}
		})
	}
}

// A range that starts inside a batch has only the records of the range, with their
// own sequence numbers.
func TestRangeInsideBatch(t *testing.T) {
	cluster, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, nil)
	var all []*kgo.Record
	for i := range 10 {
		all = append(all, &kgo.Record{Topic: "t", Value: []byte{byte(i)}})
	}
	newClient := func(opts ...kgo.Opt) *kgo.Client { return audited.Client(t, cluster, opts...) }
	if err := batches.Send(audited.Context(t), newClient, all...); err != nil {
		t.Fatal(err)
	}
	topic := audited.Open(t, client, "t", audit.Selection{From: 4, To: 7})
	var count, records int
	for b, err := range topic.Batches(audited.Context(t)) {
		if err != nil {
			t.Fatal(err)
		}
		count++
		if b.BaseOffset != 0 || b.LastOffset != 9 || b.BaseSequence != 0 || b.LastSequence != 9 {
			t.Errorf("the batch is %+v", b)
		}
		for _, e := range b.Entries {
			records++
			if e.Offset != int64(e.Sequence) || e.Value[0] != byte(e.Offset) {
				t.Errorf("offset %d has sequence %d and value %d", e.Offset, e.Sequence, e.Value[0])
			}
		}
	}
	if count != 1 || records != 3 {
		t.Errorf("%d batches, %d records", count, records)
	}
}

// Transactions: committed, aborted, and one that is still open.
func TestTopicKnowsTransactions(t *testing.T) {
	cluster, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, nil)
	writer := audited.Client(t, cluster, kgo.TransactionalID("tx"))
	transaction := func(value string, end ...kgo.TransactionEndTry) {
		if err := writer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		audited.Produce(t, writer, &kgo.Record{Topic: "t", Value: []byte(value)}, &kgo.Record{Topic: "t", Value: []byte(value)})
		for _, e := range end {
			if err := writer.EndTransaction(audited.Context(t), e); err != nil {
				t.Fatal(err)
			}
		}
	}
	transaction("committed", kgo.TryCommit)
	transaction("aborted", kgo.TryAbort)
	transaction("committed", kgo.TryCommit)
	transaction("open")
	plain := audited.Client(t, cluster, kgo.DisableIdempotentWrite())
	audited.Produce(t, plain, &kgo.Record{Topic: "t", Value: []byte("plain")})

	var got []string
	for e := range audited.Open(t, client, "t", audit.Selection{}).Entries(audited.Context(t)) {
		got = append(got, fmt.Sprintf("%s aborted=%v open=%v", e.Value, e.Aborted, e.Open))
	}
	want := []string{}
	for _, s := range []string{"committed aborted=false open=false", "aborted aborted=true open=false", "committed aborted=false open=false", "open aborted=false open=true"} {
		want = append(want, s, s)
	}
	want = append(want, "plain aborted=false open=false")
	if !reflect.DeepEqual(got, want) {
		t.Errorf("read\n%s\nnot\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}

	var committed []string
	for _, e := range audited.ReadAll(t, audited.Open(t, client, "t", audit.Selection{ReadCommitted: true})) {
		committed = append(committed, string(e.Value))
	}
	if strings.Join(committed, " ") != "committed committed committed committed" {
		t.Errorf("committed records are %v", committed)
	}

	var markers []audit.Marker
	for b := range audited.Open(t, client, "t", audit.Selection{}).Batches(audited.Context(t)) {
		if b.Marker != audit.NoMarker {
			markers = append(markers, b.Marker)
			if len(b.Entries) > 0 || b.Sequenced() {
				t.Errorf("a marker looks like records: %+v", b)
			}
		}
	}
	if fmt.Sprint(markers) != fmt.Sprint([]audit.Marker{audit.Commit, audit.Abort, audit.Commit}) {
		t.Errorf("the markers are %v", markers)
	}
}

// Reading survives a leader that moves, a broker that fails for a while, and one
// that doesn't know the offsets just after an election.
func TestReadingOutlivesTrouble(t *testing.T) {
	cluster, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, nil)
	for i := range 10 {
		audited.Produce(t, client, &kgo.Record{Topic: "t", Value: []byte{byte(i)}})
	}
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.OffsetNotAvailable, Count: 2})
	topic := audited.Open(t, client, "t", audit.Selection{})
	if err := cluster.MoveTopicPartition("t", 0, 1-topic.Leader(0)); err != nil {
		t.Fatal(err)
	}
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.KafkaStorageError, Count: 2})
	if n := len(audited.ReadAll(t, topic)); n != 10 {
		t.Errorf("%d records were read", n)
	}
}

func TestReadingFailsWithReason(t *testing.T) {
	cluster, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, nil)
	audited.Produce(t, client, &kgo.Record{Topic: "t", Value: []byte("x")}, &kgo.Record{Topic: "t", Value: []byte("y")})
	failure := func(topic *audit.Topic) string {
		for _, err := range topic.Entries(audited.Context(t)) {
			if err != nil {
				return err.Error()
			}
		}
		return "none"
	}
	expect := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("the error is %q, it should contain %q", got, want)
		}
	}

	_, err := audit.OpenTopic(audited.Context(t), client, "no-such", audit.Selection{})
	expect(fmt.Sprint(err), `topic "no-such" doesn't exist`)
	_, err = audit.OpenTopic(audited.Context(t), client, "t", audit.Selection{Partitions: []int32{0, 7}})
	expect(fmt.Sprint(err), `topic "t" has no partition 7; it has 0 to 0`)

	topic := audited.Open(t, client, "t", audit.Selection{})
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.TopicAuthorizationFailed})
	expect(failure(topic), "grant Read and Describe")

	topic.ExpectAtOnce(50)
	expect(failure(topic), "the log was cut off")

	topic = audited.Open(t, client, "t", audit.Selection{})
	if _, err := kadm.NewClient(client).DeleteTopic(audited.Context(t), "t"); err != nil {
		t.Fatal(err)
	}
	audited.CreateTopic(t, client, "t", 1, nil)
	expect(failure(topic), "was deleted and created again")

	ctx, cancel := context.WithCancel(audited.Context(t))
	cancel()
	if _, err := audit.OpenTopic(ctx, client, "t", audit.Selection{}); !errors.Is(err, context.Canceled) {
		t.Errorf("the error is %v", err)
	}
}

// Records that retention removes while a topic is read are skipped, and counted.
func TestRetentionWhileReading(t *testing.T) {
	_, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, nil)
	for i := range 10 {
		audited.Produce(t, client, &kgo.Record{Topic: "t", Value: []byte{byte(i)}})
	}
	topic := audited.Open(t, client, "t", audit.Selection{})
	if _, err := kadm.NewClient(client).DeleteRecords(audited.Context(t), kadm.Offsets{"t": {0: {Topic: "t", At: 4}}}); err != nil {
		t.Fatal(err)
	}
	if es := audited.ReadAll(t, topic); len(es) != 6 || es[0].Offset != 4 || topic.Moved() != 4 {
		t.Errorf("read %d records, %d were removed", len(es), topic.Moved())
	}
}

// A damaged batch causes an error that names its place.
func TestDamagedBatch(t *testing.T) {
	_, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, nil)
	audited.Produce(t, client, &kgo.Record{Topic: "t", Value: []byte("a value")})
	topic := audited.Open(t, client, "t", audit.Selection{})
	batch, err := topic.FirstAnswer(audited.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := topic.Decode(batch); err != nil {
		t.Fatal(err)
	}
	for at := audit.MagicAt + 1; at < len(batch); at++ {
		damaged := append([]byte(nil), batch...)
		damaged[at] ^= 0x10
		if err := topic.Decode(damaged); err == nil || !strings.Contains(err.Error(), "partition 0") {
			t.Errorf("byte %d was changed, the error is %v", at, err)
		}
	}
}
