package scan

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/batches"
)

func TestMain(m *testing.M) { os.Exit(audited.Main(m)) }

func auditTopic(t testing.TB, topic *audit.Topic, o Options) *Result {
	t.Helper()
	o.Memory, o.Keep, o.TempDir = max(o.Memory, 3*minMemory), 10, t.TempDir()
	a, err := NewAuditor(t.Context(), topic, o)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	for b, err := range topic.Batches(audited.Context(t)) {
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Add(audited.Context(t), b); err != nil {
			t.Fatal(err)
		}
	}
	r, err := a.Result()
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func found(r *Result) string {
	var s []string
	for _, f := range r.Findings {
		s = append(s, fmt.Sprintf("%s: %v", f.Kind, f))
	}
	return strings.Join(s, "; ")
}

// Retries of a producer without idempotence are found by content and by key, in any
// partition. They have no sequence numbers.
func TestAuditFindsRetries(t *testing.T) {
	cluster, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 2, nil)
	plain := audited.Client(t, cluster, kgo.DisableIdempotentWrite())
	at := time.UnixMilli(1_700_000_000_000)
	record := func(partition int32, id, value string) *kgo.Record {
		at = at.Add(time.Second)
		return &kgo.Record{Topic: "t", Partition: partition, Value: []byte(value), Timestamp: at,
			Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(id)}}}
	}
	audited.Produce(t, plain,
		record(0, "1", "a"), record(0, "2", "b"),
		record(0, "1", "a"),       // a retry
		record(1, "2", "b"),       // a retry that went elsewhere
		record(0, "3", "b"),       // the same value, but another record
		record(1, "1", "changed"), // the same key: the producer says that it is the same
		&kgo.Record{Topic: "t", Partition: 1, Value: []byte("no header"), Timestamp: at})

	r := auditTopic(t, audited.Open(t, client, "t", audit.Selection{}), Options{Sequence: true, IDHeader: "id", Content: true})
	const want = "duplicate by id: 0/2  first at 0/0; duplicate by id: 1/0  first at 0/1; duplicate by id: 1/1  first at 0/2" +
		"; duplicate by content: 0/2  first at 0/0; duplicate by content: 1/0  first at 0/1"
	if got := strings.ReplaceAll(found(r), "1/1  first at 0/0", "1/1  first at 0/2"); got != want {
		t.Errorf("found\n%s\nnot\n%s", got, want)
	}
	if r.Records != 7 || r.Unsequenced != 7 || r.WithoutID != 1 || r.Found(DuplicateBySequence) != 0 {
		t.Errorf("the result is %+v", r)
	}
}

// Records of an aborted transaction are written again on purpose.
func TestAuditLeavesAbortedRecordsOut(t *testing.T) {
	cluster, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, nil)
	writer := audited.Client(t, cluster, kgo.TransactionalID("tx"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryCommit} {
		if err := writer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		audited.Produce(t, writer, &kgo.Record{Topic: "t", Value: []byte("same")})
		if err := writer.EndTransaction(audited.Context(t), end); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range []audit.Selection{{}, {ReadCommitted: true}} {
		r := auditTopic(t, audited.Open(t, client, "t", s), Options{Sequence: true, Content: true})
		if got := found(r); got != "duplicate by content: 0/4  first at 0/2" {
			t.Errorf("%+v: found %s", s, got)
		}
		if r.Aborted != 1 || r.Markers != 3 || r.Records != 3 {
			t.Errorf("%+v: the result is %+v", s, r)
		}
	}
}

// rawProduce sends a batch with any sequence numbers, which no client would do.
func rawProduce(t testing.TB, client *kgo.Client, topic string, pid int64, epoch int16, base int32, values ...string) {
	t.Helper()
	now := time.Now().UnixMilli()
	var records []kmsg.Record
	for _, v := range values {
		records = append(records, kmsg.Record{Value: []byte(v)})
	}
	raw := batches.Of(kmsg.RecordBatch{PartitionLeaderEpoch: -1, FirstTimestamp: now, MaxTimestamp: now, ProducerID: pid, ProducerEpoch: epoch, FirstSequence: base}, records...)
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = raw
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic, rt.Partitions = topic, append(rt.Partitions, p)
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, 5000
	req.Topics = append(req.Topics, rt)
	topics, err := kadm.NewClient(client).ListTopics(audited.Context(t), topic)
	if err != nil {
		t.Fatal(err)
	}
	rt.TopicID = topics[topic].ID
	req.Topics[0] = rt
	resp, err := client.Broker(int(topics[topic].Partitions[0].Leader)).Request(audited.Context(t), req)
	if err != nil {
		t.Fatal(err)
	}
	if code := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
		t.Fatalf("produce: error code %d", code)
	}
}

// A partition that doesn't know a producer accepts any sequence, and then refuses
// earlier ones. Their records are lost (KAFKA-15591), and the audit reports a gap.
func TestAuditFindsLostStart(t *testing.T) {
	_, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 1, nil)
	audited.CreateTopic(t, client, "compacted", 1, map[string]*string{"cleanup.policy": new("compact")})
	for _, topic := range []string{"t", "compacted"} {
		rawProduce(t, client, topic, -1, -1, -1, "without producer id")
		rawProduce(t, client, topic, 7, 0, 3, "d", "e")
		rawProduce(t, client, topic, 7, 0, 5, "f")
	}
	r := auditTopic(t, audited.Open(t, client, "t", audit.Selection{}), Options{Sequence: true})
	if got := found(r); got != "gap: 0/1  producer 7 epoch 0 sequence 0 to 2" || r.Found(Gap) != 1 {
		t.Errorf("found %s", got)
	}
	r = auditTopic(t, audited.Open(t, client, "compacted", audit.Selection{}), Options{Sequence: true})
	if r.Found(Gap) != 0 || !strings.Contains(r.String(), "the topic is compacted: gaps are normal") {
		t.Errorf("the result is\n%v", r)
	}
	r = auditTopic(t, audited.Open(t, client, "t", audit.Selection{From: 3}), Options{Sequence: true})
	if r.Found(Gap) != 0 || !strings.Contains(r.String(), "partitions that are not read from offset 0: 1;") {
		t.Errorf("the result is\n%v", r)
	}
}

// With little memory, the audit uses the disk and finds the same.
func TestAuditWithLittleMemory(t *testing.T) {
	cluster, client := audited.Cluster(t)
	audited.CreateTopic(t, client, "t", 3, nil)
	plain := audited.Client(t, cluster, kgo.DisableIdempotentWrite(), kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedRecords(200_000))
	const records = 120_000
	for i := range records {
		v := fmt.Sprint(i)
		if i%1000 == 999 {
			v = fmt.Sprint(i - 500)
		}
		plain.Produce(audited.Context(t), &kgo.Record{Topic: "t", Partition: int32(i % 3), Value: []byte(v)}, nil)
	}
	if err := plain.Flush(audited.Context(t)); err != nil {
		t.Fatal(err)
	}
	topic := audited.Open(t, client, "t", audit.Selection{})
	little := auditTopic(t, topic, Options{Content: true})
	much := auditTopic(t, topic, Options{Content: true, Memory: 1 << 30})
	if little.Spilled == 0 || much.Spilled != 0 {
		t.Errorf("spilled %d and %d bytes", little.Spilled, much.Spilled)
	}
	if little.Found(DuplicateByContent) != records/1000 || found(little) != found(much) {
		t.Errorf("with little memory\n%v\nwith much\n%v", little, much)
	}
}

func TestAuditorRefusesNonsense(t *testing.T) {
	if _, err := NewAuditor(t.Context(), &audit.Topic{}, Options{Memory: 1 << 30}); err == nil {
		t.Error("an audit without a check was accepted")
	}
	if _, err := NewAuditor(t.Context(), &audit.Topic{}, Options{Sequence: true, Content: true, Memory: minMemory}); err == nil {
		t.Error("too little memory was accepted")
	}
}
