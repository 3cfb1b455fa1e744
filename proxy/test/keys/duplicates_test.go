package proxy

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/proxy/outcome"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/wait"
)

// newKeyedRig returns a rig where the content of a message is its key. So each letter in a test
// is a key.
func newKeyedRig(t *testing.T, change ...func(*Config)) *rig {
	t.Helper()
	return newRig(t, append([]func(*Config){byContent}, change...)...)
}

func byContent(c *Config) {
	c.Keys = keyed.Config{Rules: []keyed.Rule{{Topics: "ord*", By: records.ByContent}}, Window: time.Hour, Bytes: 1 << 20}
}

// ends returns the number of records in the first partitions.
func (c *testClient) ends(partitions int32) (all []int64) {
	c.t.Helper()
	for i := range partitions {
		all = append(all, c.end(i))
	}
	return all
}

// A record whose key is stored is left out, whoever sends it, to whatever partition. The others
// in its batch are stored.
func TestStoredOnceByKey(t *testing.T) {
	t.Parallel()
	for _, pid := range []bool{false, true} {
		r := newKeyedRig(t)
		send := func(partition int32, values string) answerOf {
			t.Helper()
			c, b := r.dial(t), plain(partition, values, time.Now().UnixMilli())
			if pid {
				b.pid, b.epoch, b.first = c.producerID(), 0, 0
			}
			return c.produce(produceRequest(9, 1, b))[0]
		}
		expect(t, "first", send(0, "ab"), answerOf{0, 0, 0})
		expect(t, "again", send(0, "ab"), answerOf{0, 0, 0})
		expect(t, "one of them", send(0, "b"), answerOf{0, 0, 1})
		expect(t, "to another partition", send(1, "ab"), answerOf{1, 0, -1})
		expect(t, "with a new one", send(0, "bc"), answerOf{0, 0, 1})
		expect(t, "apart", send(0, "ac"), answerOf{0, 0, -1})
		expect(t, "twice in a batch", send(1, "dd"), answerOf{1, 0, -1})
		expect(t, "log ends", r.dial(t).ends(2), []int64{3, 1})
	}
}

// insist sends a batch until there is another answer than "timed out", which a busy machine can
// cause.
func (r *rig) insist(t *testing.T, b testBatch) (got answerOf) {
	t.Helper()
	for range 50 {
		if got = r.dial(t).produce(produceRequest(9, 1, b))[0]; got.code != wire.RequestTimedOut && got.code != wire.NotEnoughReplicas {
			break
		}
	}
	return got
}

// The broker answers with an error. Perhaps it has stored the batch all the same. However the
// records are sent again, each one is stored once.
func TestKeysOfAFailedBatch(t *testing.T) {
	t.Parallel()
	for name, retries := range map[string][]testBatch{
		"whole":                      {plain(0, "abc", recent)},
		"in parts":                   {plain(0, "b", recent), plain(0, "ac", recent)},
		"in another order":           {plain(0, "cba", recent)},
		"with new ones":              {plain(0, "xby", recent), plain(0, "abc", recent)},
		"to another partition":       {plain(1, "abc", recent)},
		"in parts, to another one":   {plain(1, "c", recent), plain(2, "xa", recent), plain(0, "b", recent)},
		"whole, after another error": {plain(0, "abc", recent), plain(0, "abc", recent)},
	} {
		for _, stored := range []bool{false, true} {
			t.Run(name+map[bool]string{true: ", stored", false: ", not stored"}[stored], func(t *testing.T) {
				r, l := newLyingRig(t, func(_, answer []byte) ([]byte, bool) { return errorInstead(answer, 7), false }, byContent)
				if stored {
					l.once()
				} else {
					r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 7), nil, true })
				}
				expect(t, "first", r.dial(t).produce(produceRequest(9, 1, plain(0, "abc", recent))), []answerOf{{0, 7, -1}})
				want := map[byte]bool{'a': true, 'b': true, 'c': true}
				for _, b := range retries {
					expect(t, "retry", r.insist(t, b).code, 0)
					for _, v := range []byte(b.values) {
						want[v] = true
					}
				}
				total := int64(0)
				for _, n := range r.direct(t).ends(3) {
					total += n
				}
				expect(t, "records", total, int64(len(want)))
			})
		}
	}
}

// A batch of a client with a producer id is refused. Those behind it must fail as well: some
// clients take a success for a later batch as one for the earlier ones, too.
func TestKeyedBatchesFailInOrder(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	c := r.dial(t)
	pid := c.producerID()
	batch := func(first int32, values string) *kmsg.ProduceRequest {
		b := plain(0, values, recent)
		b.pid, b.epoch, b.first = pid, 0, first
		return produceRequest(9, -1, b)
	}
	all := []*kmsg.ProduceRequest{batch(0, "ab"), batch(2, "c"), batch(3, "d")}
	refused := make(chan struct{})
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		close(refused)
		return refusal(req, 19), nil, true
	})
	for _, want := range [][]int16{{19, 45, 45}, {0, 0, 0}, {0, 0, 0}} {
		var ids []int32
		for _, req := range all {
			ids = append(ids, c.send(req))
			<-refused // so that the first one goes alone
		}
		for i, id := range ids {
			expect(t, "answer", answersOf(c.receive(all[i], id))[0].code, want[i])
		}
	}
	expect(t, "log end", c.end(0), 4)
	expect(t, "a gap", c.produce(batch(9, "x"))[0].code, 45)
	newer := plain(0, "y", recent)
	newer.pid, newer.epoch, newer.first = pid, 1, 0
	expect(t, "a new epoch", c.produce(produceRequest(9, -1, newer)), []answerOf{{0, 0, 4}})
	expect(t, "the old epoch", c.produce(batch(4, "z"))[0].code, 47)
}

// A client uses a key again for another message. The message is left out, and counted.
func TestOtherContentUnderAKey(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	for i, value := range []string{"a", "a", "b", "b"} {
		b := plain(0, value, recent)
		b.ids = "1"
		expect(t, "answer", r.dial(t).produce(produceRequest(9, 1, b)), []answerOf{{0, 0, 0}})
		expect(t, "with other content", r.Stats().KeysChanged.Load(), uint64(max(0, i-1)))
	}
	r.logged(t, "a client sends new content under ids that are stored already")
}

// Records without a key: those of a client with a producer id are recognised by their
// sequences, and those of others as on any topic. Equal messages are all stored.
func TestRecordsWithoutAKey(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	c := r.dial(t)
	b := plain(0, "aa", recent)
	b.pid, b.epoch, b.first = c.producerID(), 0, 0
	expect(t, "first", c.produce(produceRequest(9, 1, b)), []answerOf{{0, 0, 0}})
	expect(t, "retry", r.dial(t).produce(produceRequest(9, 1, b)), []answerOf{{0, 0, 0}})
	b.first = 2
	expect(t, "an equal one", c.produce(produceRequest(9, 1, b)), []answerOf{{0, 0, 2}})
	for i := range int64(2) {
		expect(t, "without a producer id", c.produce(produceRequest(9, 1, plain(1, "a", recent))), []answerOf{{1, 0, i}})
	}
	r.hangUp(t, r.dial(t), plain(1, "b", recent))
	expect(t, "a retry without a producer id", r.dial(t).produce(produceRequest(9, 1, plain(1, "b", recent))), []answerOf{{1, 0, 2}})
	expect(t, "records without a key, but for the last retry", r.Stats().Keyless.Load(), 9)
}

// A topic is deleted and created again. Its keys are new, though no batch with known keys
// reaches a broker.
func TestKeysOfARecreatedTopic(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	c := r.dial(t)
	for range 2 {
		expect(t, "a record", c.produce(produceRequest(9, 1, plain(0, "a", recent))), []answerOf{{0, 0, 0}})
		expect(t, "again", c.produce(produceRequest(9, 1, plain(0, "a", recent))), []answerOf{{0, 0, 0}})
		expect(t, "log end", c.end(0), 1)
		r.remakeTopic(t)
	}
}

// On a compacted topic, an older value may be meant to replace a newer one. So record keys are
// not used there.
func TestRecordKeysOfACompactedTopic(t *testing.T) {
	t.Parallel()
	for policy, want := range map[string]int64{"compact": 6, "compact,delete": 6, "delete": 5} {
		broker := fake.Start(t)
		r := newRigBefore(t, broker, broker.ListenAddrs(), func(c *Config) {
			c.Keys = keyed.Config{Rules: []keyed.Rule{{Topics: "*", By: records.ByKey}}, Window: time.Hour, Bytes: 1 << 20}
		})
		client := r.client(t)
		admin := kadm.NewClient(client)
		if _, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": &policy}, testTopic); err != nil {
			t.Fatal(err)
		}
		for _, value := range []string{"1", "2", "1"} {
			for _, key := range []string{"k", ""} { // an empty one is no key
				if err := client.ProduceSync(t.Context(), &kgo.Record{Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
		}
		expect(t, policy, r.direct(t).end(0), want)
		expect(t, "records without a key", r.Stats().Keyless.Load(), map[int64]uint64{6: 6, 5: 3}[want])
		if policy == "delete" {
			expect(t, "other values", r.Stats().OtherValues.Load(), 1)
			r.logged(t, "a client sends other values under record keys")
		}
	}
}

// client returns a real client of the proxy.
func (r *rig) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	// On a busy machine, the default time limit would cause retries that the test doesn't expect.
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(r.Addr().String()), kgo.DefaultProduceTopic(testTopic), kgo.RequestTimeoutOverhead(wait.Limit)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// A key counts only in its own topic.
func TestKeyInTwoTopics(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	client, topics := r.client(t), []string{testTopic, testTopic + "2"}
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
	expect(t, "error", err, nil)
	stored := make(map[string]int64)
	ends.Each(func(end kadm.ListedOffset) { stored[end.Topic] += end.Offset })
	expect(t, "records", stored, map[string]int64{topics[0]: 1, topics[1]: 1})
}

// A topic that is only observed stores everything. Oncegate counts what came again.
func TestKeysAreObserved(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader, func(c *Config) { c.Keys.Rules[0].Observe = true })
	c := r.dial(t)
	send := func(partition int32, ids string) {
		b := plain(partition, "", recent)
		b.ids = ids
		expect(t, ids, c.produce(produceRequest(9, 1, b))[0].code, 0)
	}
	send(0, "1 2 3")
	send(1, "4 2 4")
	expect(t, "log ends", c.ends(2), []int64{3, 3})
	expect(t, "repeated", r.Stats().KeysRepeated.Load(), 2)
	expect(t, "left out", r.Stats().KeysLeftOut.Load(), 0)
	r.logged(t, "with enforce, Oncegate would leave them out")
}

// A part of a batch is written into its slot, but the log can't be read then. After that the
// whole batch comes again, and the broker says that the slot is taken. The client tries again,
// and Oncegate reads what the slot holds.
func TestTakenSlotIsRead(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	c := r.dial(t)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 7), nil, true })
	expect(t, "whole", c.produce(produceRequest(9, 1, plain(0, "ab", recent))), []answerOf{{0, 7, -1}})
	r.failNextSearch()
	expect(t, "a part", c.produce(produceRequest(9, 1, plain(0, "b", recent))), []answerOf{{0, 7, -1}})
	expect(t, "whole again", c.produce(produceRequest(9, 1, plain(0, "ab", recent))), []answerOf{{0, 19, -1}})
	expect(t, "once more", c.produce(produceRequest(9, 1, plain(0, "ab", recent)))[0].code, 0)
	expect(t, "log end", c.end(0), 2)
}

// claimOf returns the claim in which a letter's key is pending.
func (r *rig) claimOf(t *testing.T) *keys.Claim {
	t.Helper()
	all := r.keys.Claims()
	if len(all) != 1 {
		t.Fatalf("%d claims", len(all))
	}
	return all[0]
}

// A retry comes after a day. By then, the brokers may have forgotten the producer id of the
// first attempt, and would store the batch again. So the log is read first.
func TestRetryAfterADay(t *testing.T) {
	t.Parallel()
	r, l := newLyingRig(t, func(_, answer []byte) ([]byte, bool) { return errorInstead(answer, 7), false }, byContent)
	l.once()
	expect(t, "first", r.dial(t).produce(produceRequest(9, 1, plain(0, "ab", recent))), []answerOf{{0, 7, -1}})
	r.claimOf(t).At -= (24 * time.Hour).Milliseconds()
	produced := r.countProduces()
	expect(t, "retry", r.insist(t, plain(0, "ab", recent)), answerOf{0, 0, 0})
	expect(t, "Produce requests", produced(), 0)
}

// A slot can never be filled, since its leader has lost the batch before it. After many tries,
// the records get another slot.
func TestSlotThatCanNotBeFilled(t *testing.T) {
	t.Parallel()
	r := newKeyedRig(t)
	c := r.dial(t)
	lost := int64(-1)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		h, _ := wire.PeekBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
		if lost < 0 {
			lost = h.ProducerID
		}
		return refusal(req, 45), nil, h.ProducerID == lost
	})
	expect(t, "first", c.produce(produceRequest(9, 1, plain(0, "a", recent)))[0].code, 19)
	expect(t, "again", c.produce(produceRequest(9, 1, plain(0, "a", recent)))[0].code, 7)
	r.claimOf(t).Searches = outcome.MostSearches - 1
	expect(t, "the last try", c.produce(produceRequest(9, 1, plain(0, "a", recent))), []answerOf{{0, 0, 0}})
	expect(t, "unchecked records", r.Stats().KeysUnchecked.Load(), 1)
}

// An idempotent producer sends a message without a key to every partition. Each partition has its
// own sequences, so equal ones don't make it a retry.
func TestKeylessMessageToEveryPartition(t *testing.T) {
	t.Parallel()
	c := newRig(t, byHeader).dial(t)
	pid := c.producerID()
	for _, partition := range []int32{0, 1, 2, 1} { // the last one is a retry
		b := plain(partition, "a", recent)
		b.pid, b.epoch, b.first = pid, 0, 0
		expect(t, "answer", c.produce(produceRequest(9, -1, b))[0].code, 0)
	}
	expect(t, "log ends", c.ends(3), []int64{1, 1, 1})
}

// One request of a web service makes several messages, and all get its key. They come in one batch.
// Those that are left out must be counted.
func TestOtherContentInOneBatch(t *testing.T) {
	t.Parallel()
	r := newRig(t, byHeader)
	var all []*kgo.Record
	for _, value := range []string{"a", "a", "b", "c"} {
		all = append(all, &kgo.Record{Key: []byte("k"), Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "id", Value: []byte("1")}}})
	}
	client := r.client(t, kgo.ManualFlushing())
	for _, record := range all {
		client.Produce(t.Context(), record, nil)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect(t, "left out", r.Stats().KeysLeftOut.Load(), 3)
	expect(t, "with other content", r.Stats().KeysChanged.Load(), 2)
	r.logged(t, "a client sends new content under ids that are stored already")
}
