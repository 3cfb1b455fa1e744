package security

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Clients log in to Kafka themselves, by SCRAM, and Oncegate has no login. The topics have a rule by header.
// The users are named by their rights. The control runs without Oncegate.
func TestKeysOfClientsOwnLogins_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	k := secured.Start(t, secured.NewAuthority(t), secured.Options{Brokers: 2, ACLs: true})
	for user, operations := range map[string][]kadm.ACLOperation{"writer": {kadm.OpWrite}, "reader": {kadm.OpRead}, "both": {kadm.OpWrite, kadm.OpRead}} {
		acls := kadm.NewACLs().Topics("keyed-").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(operations...).Allow("User:" + user).AllowHosts()
		if created, err := k.Admin().CreateACLs(t.Context(), acls); err != nil || created[0].Err != nil {
			t.Fatal(err, created)
		}
		secured.SetScram(t, k, kadm.ScramSha512, user, secured.Secret)
	}
	for _, way := range []string{"control", "memory", "shared"} {
		t.Run(way, func(t *testing.T) {
			w := newKeyedWay(t, k, way)
			t.Run("slots", w.slots)
			t.Run("producers", w.producers)
		})
	}
}

// keyedWay leads to the first broker, through a hop that can lose answers.
type keyedWay struct {
	k      *kafka.Cluster
	name   string
	plan   *faults.Plan
	server string
	gate   *gate.Gate // nil for the control
}

func newKeyedWay(t *testing.T, k *kafka.Cluster, name string) *keyedWay {
	w := &keyedWay{k: k, name: name, plan: kafka.Plan(t, "")}
	hop, err := faults.Listen("127.0.0.1:0", k.Addrs(secured.SASL)[0], w.plan)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(hop.Close)
	hop.Advertise = true
	if w.server = hop.Addr(); name == "control" {
		return w
	}
	env := []string{"IDEMPOTENCY_KEYS=keyed-* header:id enforce"}
	if name == "shared" {
		env = append(env, "IDEMPOTENCY_STORE=redis://"+redis.Start(t).Addr)
	}
	w.gate = gate.Start(t, binary, []string{w.server}, "127.0.0.1", env...)
	w.server = w.gate.Bootstrap()
	return w
}

func (w *keyedWay) client(t *testing.T, user string, opts ...kgo.Opt) *kgo.Client {
	return newClient(t, w.server, append(opts, kgo.SASL(scram.Auth{User: user, Pass: secured.Secret}.AsSha512Mechanism()))...)
}

// slots sends single requests. Each letter is a message and its id.
func (w *keyedWay) slots(t *testing.T) {
	topic := "keyed-slots-" + w.name
	w.k.CreateTopic(t, topic, 2, nil)
	for partition := range int32(2) {
		if w.k.Leader(t, topic, partition) != 1 {
			w.k.MoveLeader(t, topic, partition)
		}
	}
	byName := kversion.Stable()
	byName.SetMaxKeyVersion(int16(kmsg.Produce), 12)
	clients := make(map[string]*kgo.Client)
	send := func(user string, partition int32, letters string) error {
		if clients[user] == nil {
			clients[user] = w.client(t, user, kgo.MaxVersions(byName))
		}
		header := batches.Plain()
		header.FirstTimestamp, header.MaxTimestamp = time.Now().UnixMilli(), time.Now().UnixMilli()
		var all []kmsg.Record
		for id := range strings.SplitSeq(letters, "") {
			all = append(all, kmsg.Record{Value: []byte(id), Headers: []kmsg.Header{{Key: "id", Value: []byte(id)}}})
		}
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, 30_000
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batches.Of(header, all...)}}}}
		resp, err := clients[user].SeedBrokers()[0].Request(t.Context(), req)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	}
	must := func(want error, user string, partition int32, letters string) {
		t.Helper()
		if err := send(user, partition, letters); err != want {
			t.Fatalf("%s sends %s: got %v, want %v", user, letters, err, want)
		}
	}
	// lose stores a batch in the first partition. Its client gets no answer.
	lose := func(user, letters string) {
		t.Helper()
		must(nil, user, 0, strings.ToUpper(letters)) // Oncegate's own Produce request for a new connection is over then
		w.plan.Next(faults.LoseAck)
		if send(user, 0, letters) == nil {
			t.Fatal("the answer has arrived")
		}
	}

	must(nil, "writer", 0, "ab")
	must(nil, "both", 1, "bc")
	for _, letters := range []string{"a", "z"} { // without WRITE, neither a known key nor a new one
		must(kerr.TopicAuthorizationFailed, "reader", 0, letters)
	}
	must(nil, "writer", 1, "z")
	lose("both", "de")
	must(kerr.TopicAuthorizationFailed, "reader", 0, "d")
	must(nil, "both", 1, "ef") // regrouped
	lose("writer", "gh")
	must(nil, "writer", 0, "gh") // without READ, but whole
	lose("writer", "ij")
	must(nil, "writer", 0, "jk") // without READ, regrouped
	must(nil, "writer", 0, "j")
	lose("both", "lm")
	must(nil, "both", 0, "N")
	w.plan.Next(faults.CutBefore)
	if send("both", 0, "n") == nil {
		t.Fatal("the request has arrived")
	}
	w.k.MoveLeader(t, topic, 0)
	must(nil, "both", 1, "m") // the first broker has it as a follower
	must(nil, "both", 1, "n") // it can't know that this one will never come
	must(kerr.NotLeaderForPartition, "both", 0, "x")

	twice := map[string]int{"j": 2}
	if w.gate == nil {
		twice = map[string]int{"b": 2, "e": 2, "g": 2, "h": 2, "j": 3, "m": 2}
	}
	want := make(map[string]int)
	for id := range strings.SplitSeq("abcdefghijklmnzDEGHIJLMN", "") {
		want[id] = max(1, twice[id])
	}
	if got := countAll(t, w.k, topic); !maps.Equal(got, want) {
		t.Errorf("the topic has\n%v, want\n%v", got, want)
	}
	if w.gate != nil {
		if n := w.gate.Metric(t, `oncegate_keyed_records_total{result="unchecked"}`); n != 2 {
			t.Errorf("%d records are counted as unchecked, want j and n", n)
		}
	}
}

// producers lets real producers send the same messages, one after the other. Each loses answers.
func (w *keyedWay) producers(t *testing.T) {
	topic := "keyed-producers-" + w.name
	w.k.CreateTopicOn(t, topic, 1)
	const each, shift = 60, 30
	sent := 0
	for n, c := range []*kgo.Client{
		w.client(t, "writer"), w.client(t, "both"), w.client(t, "writer", kgo.DisableIdempotentWrite()), w.client(t, "both", kgo.DisableIdempotentWrite()),
	} {
		for i := 0; i < each; i += 3 {
			if i == each-6 { // among the new messages
				w.plan.Next(faults.LoseAck)
			}
			var some []*kgo.Record
			for id := n*shift + i; len(some) < 3; id++ {
				value := fmt.Append(nil, id+1)
				some, sent = append(some, &kgo.Record{Topic: topic, Value: value, Headers: []kgo.RecordHeader{{Key: "id", Value: value}}}), id+1
			}
			if err := c.ProduceSync(t.Context(), some...).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	stored, tooMany := countAll(t, w.k, topic), 0
	for id := range sent {
		n := stored[fmt.Sprint(id+1)]
		if tooMany += n - 1; n == 0 {
			t.Errorf("message %d is lost", id)
		}
	}
	if w.gate == nil && tooMany <= 3*shift || w.gate != nil && tooMany != 0 {
		t.Errorf("%d copies too many are stored; the producers have repeated %d messages", tooMany, 3*shift)
	}
}

// countAll returns how often each value is stored in a topic.
func countAll(t *testing.T, k *kafka.Cluster, topic string) map[string]int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	var ends kadm.ListedOffsets
	var err error
	hasEnds := func() bool {
		if ends, err = k.Admin().ListEndOffsets(ctx, topic); err == nil {
			err = ends.Error()
		}
		return err == nil
	}
	if !wait.For(wait.Limit, hasEnds) { // a new leader tells no offsets until its followers have fetched
		t.Fatal(err)
	}
	left := int64(0)
	ends.Each(func(end kadm.ListedOffset) { left += end.Offset })
	stored := make(map[string]int)
	for c := newClient(t, k.Bootstrap()[0], kgo.ConsumeTopics(topic)); left > 0; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { stored[string(r.Value)]++; left-- })
	}
	return stored
}
