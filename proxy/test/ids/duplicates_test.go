package ids_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// A record whose id is stored is left out, whoever sends it, to whatever partition. The others
// in its batch are stored.
func TestStoredOnceByID(t *testing.T) {
	t.Parallel()
	for _, pid := range []bool{false, true} {
		r := NewRuledRig(t)
		send := func(partition int32, values string) Answer {
			t.Helper()
			c, b := r.Dial(t), Plain(partition, values, time.Now().UnixMilli())
			if pid {
				b.PID, b.Epoch, b.First = c.ProducerID(), 0, 0
			}
			return c.Produce(ProduceRequest(9, 1, b))[0]
		}
		Expect(t, "first", send(0, "ab"), Answer{0, 0, 0})
		Expect(t, "again", send(0, "ab"), Answer{0, 0, 0})
		Expect(t, "one of them", send(0, "b"), Answer{0, 0, 1})
		Expect(t, "to another partition", send(1, "ab"), Answer{1, 0, -2})
		Expect(t, "with a new one", send(0, "bc"), Answer{0, 0, 1})
		Expect(t, "apart", send(0, "ac"), Answer{0, 0, -2})
		Expect(t, "twice in a batch", send(1, "dd"), Answer{1, 0, -2})
		Expect(t, "log ends", r.Dial(t).Ends(2), []int64{3, 1})
	}
}

func TestAConflictIsNotAcknowledgedWithTheOffsetOfItsOriginal(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, ByHeader, store, func(c *proxy.Config) { c.IDs.Rules[0].Compare = "content" })
		write(t, r, "k=1#a k=1#b")
		Expect(t, "a repeat", r.Dial(t).Produce(rows("k=1#b"))[0].Offset, 1)
		Expect(t, "a conflict", r.Dial(t).Produce(rows("k=2#b"))[0].Offset, -1)
	})
}

// Most libraries count upwards from a batch's offset. Java knows that −1 is none.
func TestNoAcknowledgementHasTheOffsetOfAnotherMessage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		hello kmsg.ApiVersionsRequest
		want  int64
	}{
		{kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "librdkafka", ClientSoftwareVersion: "2"}, -3},
		{kmsg.ApiVersionsRequest{Version: 0}, -3},
		{kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "apache-kafka-java", ClientSoftwareVersion: "4"}, -1},
		{kmsg.ApiVersionsRequest{Version: 2}, -1},
	} {
		r := NewRuledRig(t)
		r.Insist(t, Plain(0, "ab", Recent))
		client := r.Dial(t)
		client.Ask(&c.hello)
		for _, values := range []string{"acd", "dca"} { // with new messages, and without
			Expect(t, "offset", client.Produce(ProduceRequest(9, 1, Plain(0, values, Recent)))[0], Answer{0, 0, c.want})
		}
	}
}

// The broker answers with an error. Perhaps it has stored the batch all the same. However the
// records are sent again, each one is stored once.
func TestIDsOfAFailedBatch(t *testing.T) {
	t.Parallel()
	for name, retries := range map[string][]Batch{
		"whole":                      {Plain(0, "abc", Recent)},
		"in parts":                   {Plain(0, "b", Recent), Plain(0, "ac", Recent)},
		"in another order":           {Plain(0, "cba", Recent)},
		"with new ones":              {Plain(0, "xby", Recent), Plain(0, "abc", Recent)},
		"to another partition":       {Plain(1, "abc", Recent)},
		"in parts, to another one":   {Plain(1, "c", Recent), Plain(2, "xa", Recent), Plain(0, "b", Recent)},
		"whole, after another error": {Plain(0, "abc", Recent), Plain(0, "abc", Recent)},
	} {
		for _, stored := range []bool{false, true} {
			t.Run(name+map[bool]string{true: ", stored", false: ", not stored"}[stored], func(t *testing.T) {
				r, l := NewLyingRig(t, WithCode(InDoubt), ByContent)
				if stored {
					l.Once()
				} else {
					r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
				}
				Expect(t, "first", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "abc", Recent))), []Answer{{0, InDoubt, -1}})
				want := map[byte]bool{'a': true, 'b': true, 'c': true}
				for _, b := range retries {
					Expect(t, "retry", r.Insist(t, b).Code, 0)
					for _, v := range []byte(b.Values) {
						want[v] = true
					}
				}
				total := int64(0)
				for _, n := range r.Direct(t).Ends(3) {
					total += n
				}
				Expect(t, "records", total, int64(len(want)))
			})
		}
	}
}

// A batch of a client with a producer id is refused. Those behind it must fail as well: some
// clients take a success for a later batch as one for the earlier ones, too.
func TestRuledBatchesFailInOrder(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t)
	c := r.Dial(t)
	pid := c.ProducerID()
	batch := func(first int32, values string) *kmsg.ProduceRequest {
		b := Plain(0, values, Recent)
		b.PID, b.Epoch, b.First = pid, 0, first
		return ProduceRequest(9, -1, b)
	}
	all := []*kmsg.ProduceRequest{batch(0, "ab"), batch(2, "c"), batch(3, "d")}
	refused := make(chan struct{})
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		close(refused)
		return Refusal(req, 19), nil, true
	})
	for _, isStored := range []bool{false, true, true} {
		var ids []int32
		for _, req := range all {
			ids = append(ids, c.Send(req))
			<-refused // so that the first one goes alone
		}
		for i, id := range ids {
			Expect(t, "a success", AnswersOf(c.Receive(all[i], id))[0].Code == wire.None, isStored)
		}
	}
	Expect(t, "log end", c.End(0), 4)
	Expect(t, "a gap", c.Produce(batch(9, "x"))[0].Code, 45)
	newer := Plain(0, "y", Recent)
	newer.PID, newer.Epoch, newer.First = pid, 1, 0
	Expect(t, "a new epoch", c.Produce(ProduceRequest(9, -1, newer)), []Answer{{0, 0, 4}})
	Expect(t, "the old epoch", c.Produce(batch(4, "z"))[0].Code, 47)
}

// A client uses an id again for another message. The message is left out, and counted.
func TestOtherContentUnderAnID(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader)
	for i, value := range []string{"a", "a", "b", "b"} {
		b := Plain(0, value, Recent)
		b.IDs = "1"
		Expect(t, "answer", r.Dial(t).Produce(ProduceRequest(9, 1, b)), []Answer{{0, 0, map[string]int64{"a": 0, "b": -1}[value]}})
		Expect(t, "with other content", r.Stats().IDConflicts.Load(), uint64(max(0, i-1)))
	}
	r.Logged(t, "a client sends messages with a known id but other content")
}

// Records without an id: those of a client with a producer id are recognised by their
// sequences, and those of others as on any topic. Equal messages are all stored.
func TestRecordsWithoutAnID(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader)
	c := r.Dial(t)
	b := Plain(0, "aa", Recent)
	b.PID, b.Epoch, b.First = c.ProducerID(), 0, 0
	Expect(t, "first", c.Produce(ProduceRequest(9, 1, b)), []Answer{{0, 0, 0}})
	Expect(t, "retry", r.Dial(t).Produce(ProduceRequest(9, 1, b)), []Answer{{0, 0, 0}})
	b.First = 2
	Expect(t, "an equal one", c.Produce(ProduceRequest(9, 1, b)), []Answer{{0, 0, 2}})
	for i := range int64(2) {
		Expect(t, "without a producer id", c.Produce(ProduceRequest(9, 1, Plain(1, "a", Recent))), []Answer{{1, 0, i}})
	}
	r.HangUp(t, r.Dial(t), Plain(1, "b", Recent))
	Expect(t, "a retry without a producer id", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(1, "b", Recent))), []Answer{{1, 0, 2}})
	Expect(t, "records without a key, but for the last retry", r.Stats().WithoutID.Load(), 9)
}

// A topic is deleted and created again. Its ids are new, though no batch with known ids
// reaches a broker.
func TestIDsOfARecreatedTopic(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t)
	c := r.Dial(t)
	for range 2 {
		Expect(t, "a record", c.Produce(ProduceRequest(9, 1, Plain(0, "a", Recent))), []Answer{{0, 0, 0}})
		Expect(t, "again", c.Produce(ProduceRequest(9, 1, Plain(0, "a", Recent))), []Answer{{0, 0, 0}})
		Expect(t, "log end", c.End(0), 1)
		r.RemakeTopic(t)
	}
}

// A topic is deleted and created again while ids are pending in it. However the records are sent again,
// the new topic holds each acknowledged record once.
func TestPendingIDsOfARecreatedTopic(t *testing.T) {
	t.Parallel()
	for where, store := range map[string]func(*proxy.Config){"in memory": ByHeader, "shared": Sharing(t, redis.Start(t))} {
		for name, retry := range map[string]struct {
			partition int32
			letters   string
		}{
			"whole":                {0, "abc"},
			"a part":               {0, "b"},
			"with new ones":        {0, "xaby"},
			"to another partition": {1, "abc"},
		} {
			t.Run(where+", "+name, func(t *testing.T) {
				t.Parallel()
				r, l := NewLyingRig(t, WithCode(InDoubt), store)
				c := r.Dial(t)
				l.Once()
				Expect(t, "first", c.Produce(ProduceRequest(9, 1, Lettered(0, "abc"))), []Answer{{0, InDoubt, -1}})
				r.RemakeTopic(t)
				Expect(t, "retry", c.Produce(ProduceRequest(9, 1, Lettered(retry.partition, retry.letters)))[0].Code, 0)
				ends := r.Direct(t).Ends(2)
				Expect(t, "records in the new topic", ends[0]+ends[1], int64(len(retry.letters)))
			})
		}
	}
}

// On a compacted topic, an older value may be meant to replace a newer one. So record keys are
// not used there.
func TestRecordKeysOfACompactedTopic(t *testing.T) {
	t.Parallel()
	for policy, want := range map[string]int64{"compact": 6, "compact,delete": 6, "delete": 5} {
		broker := fake.Start(t)
		r := NewRigBefore(t, broker, broker.ListenAddrs(), func(c *proxy.Config) {
			c.IDs = idtable.Config{Rules: []idtable.Rule{{Topics: "*", By: records.ByKey}}, Window: time.Hour, Bytes: 1 << 20}
		})
		client := r.Client(t)
		admin := kadm.NewClient(client)
		if _, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": &policy}, Topic); err != nil {
			t.Fatal(err)
		}
		for _, value := range []string{"1", "2", "1"} {
			for _, key := range []string{"k", ""} { // an empty one is no id
				if err := client.ProduceSync(t.Context(), &kgo.Record{Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
		}
		Expect(t, policy, r.Direct(t).End(0), want)
		Expect(t, "records without a key", r.Stats().WithoutID.Load(), map[int64]uint64{6: 6, 5: 3}[want])
		if policy == "delete" {
			Expect(t, "other values", r.Stats().OtherValues.Load(), 1)
			r.Logged(t, "a client sends other values under record keys")
		}
	}
}

// An id counts only in its own topic.
func TestIDInTwoTopics(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t)
	client, topics := r.Client(t), []string{Topic, Topic + "2"}
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, topics[1]); err != nil {
		t.Fatal(err)
	}
	for _, topic := range slices.Repeat(topics, 2) {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("a")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	ends, err := admin.ListEndOffsets(t.Context(), topics...)
	Expect(t, "error", err, nil)
	stored := make(map[string]int64)
	ends.Each(func(end kadm.ListedOffset) { stored[end.Topic] += end.Offset })
	Expect(t, "records", stored, map[string]int64{topics[0]: 1, topics[1]: 1})
}

// A topic that is only observed stores everything. Oncegate counts what came again.
func TestIDsAreObserved(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader, func(c *proxy.Config) { c.IDs.Rules[0].Observe = true })
	c := r.Dial(t)
	send := func(partition int32, ids string) {
		b := Plain(partition, "", Recent)
		b.IDs = ids
		Expect(t, ids, c.Produce(ProduceRequest(9, 1, b))[0].Code, 0)
	}
	send(0, "1 2 3")
	send(1, "4 2 4")
	Expect(t, "log ends", c.Ends(2), []int64{3, 3})
	Expect(t, "repeated", r.Stats().IDsRepeated.Load(), 2)
	Expect(t, "left out", r.Stats().IDsLeftOut.Load(), 0)
	r.Logged(t, "with enforce, Oncegate would skip them")
}

// A part of a batch is written into its slot, but the log can't be read then. After that the
// whole batch comes again, and the broker says that the slot is taken. Oncegate reads what the slot holds.
func TestTakenSlotIsRead(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t, NotFilling)
	c, works := r.Dial(t), new(atomic.Bool)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, InDoubt), nil, true })
	Expect(t, "whole", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", Recent))), []Answer{{0, InDoubt, -1}})
	r.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		a := req.ResponseKind().(*kmsg.FetchResponse)
		a.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: -1}}}}
		return a, nil, !works.Load()
	})
	Expect(t, "a part", c.Produce(ProduceRequest(9, 1, Plain(0, "b", Recent))), []Answer{{0, 7, -1}})
	works.Store(true)
	Expect(t, "whole again", c.Produce(ProduceRequest(9, 1, Plain(0, "ab", Recent)))[0].Code, 0)
	Expect(t, "log end", c.End(0), 2)
}

// claimOf returns the claim in which a letter's id is pending.
func claimOf(r *Rig, t *testing.T) *ids.Claim {
	t.Helper()
	all := r.IDs.PendingClaims()
	if len(all) != 1 {
		t.Fatalf("%d claims", len(all))
	}
	return all[0]
}

// A retry comes after a day. By then, the brokers may have forgotten the producer id of the
// first attempt, and would store the batch again. So the log is read first.
func TestRetryAfterADay(t *testing.T) {
	t.Parallel()
	r, l := NewLyingRig(t, WithCode(InDoubt), ByContent)
	l.Once()
	Expect(t, "first", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, "ab", Recent))), []Answer{{0, InDoubt, -1}})
	claimOf(r, t).At -= (24 * time.Hour).Milliseconds()
	produced := r.CountProduces()
	Expect(t, "retry", r.Insist(t, Plain(0, "ab", Recent)), Answer{0, 0, 0})
	Expect(t, "Produce requests", produced(), 0)
}

// refuseFirstProducer answers the batches of the first producer id with an error, and then with 45, as a leader does that
// has lost the batch before them.
func refuseFirstProducer(r *Rig, code int16) {
	lost := int64(-1)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		h, _ := wire.PeekBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
		if lost < 0 {
			lost = h.ProducerID
			return Refusal(req, code), nil, true
		}
		return Refusal(req, wire.OutOfOrderSequenceNumber), nil, h.ProducerID == lost
	})
}

// The broker refuses the stamp of a new slot. Its records get another, and the client sees nothing.
func TestRefusedSlotIsLeft(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, ByHeader, store)
		refuseFirstProducer(r, wire.OutOfOrderSequenceNumber)
		for range 2 {
			Expect(t, "answer", r.Dial(t).Produce(ProduceRequest(9, 1, Lettered(0, "a"))), []Answer{{0, 0, 0}})
		}
		Expect(t, "unchecked records", r.Stats().IDsUnchecked.Load(), 0)
	})
}

// A slot in doubt can never be filled. After many tries, the records get another slot.
func TestSlotThatCanNotBeFilled(t *testing.T) {
	t.Parallel()
	r := NewRuledRig(t)
	c := r.Dial(t)
	refuseFirstProducer(r, InDoubt)
	Expect(t, "first", c.Produce(ProduceRequest(9, 1, Plain(0, "a", Recent)))[0].Code, InDoubt)
	Expect(t, "again", c.Produce(ProduceRequest(9, 1, Plain(0, "a", Recent)))[0].Code, 7)
	claimOf(r, t).Searches = receipts.MaxSearches - 1
	Expect(t, "the last try", c.Produce(ProduceRequest(9, 1, Plain(0, "a", Recent))), []Answer{{0, 0, 0}})
	Expect(t, "unchecked records", r.Stats().IDsUnchecked.Load(), 1)
}

// An idempotent producer sends a message without an id to every partition. Each partition has its
// own sequences, so equal ones don't make it a retry.
func TestMessageWithoutIDToEveryPartition(t *testing.T) {
	t.Parallel()
	c := NewRig(t, ByHeader).Dial(t)
	pid := c.ProducerID()
	for _, partition := range []int32{0, 1, 2, 1} { // the last one is a retry
		b := Plain(partition, "a", Recent)
		b.PID, b.Epoch, b.First = pid, 0, 0
		Expect(t, "answer", c.Produce(ProduceRequest(9, -1, b))[0].Code, 0)
	}
	Expect(t, "log ends", c.Ends(3), []int64{1, 1, 1})
}

// One request of a web service makes several messages, and all get its id. They come in one batch.
// Those that are left out must be counted.
func TestOtherContentInOneBatch(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader)
	var all []*kgo.Record
	for _, value := range []string{"a", "a", "b", "c"} {
		all = append(all, &kgo.Record{Key: []byte("k"), Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "id", Value: []byte("1")}}})
	}
	r.SendBatch(t, all...)
	Expect(t, "left out", r.Stats().IDsLeftOut.Load(), 3)
	Expect(t, "with other content", r.Stats().IDConflicts.Load(), 2)
	r.Logged(t, "a client sends messages with a known id but other content")
}
