package ids_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/upstream"
)

const amountAndTime = "json:amount+json:at"

// setRule gives a rig a rule with the id of pay.
func setRule(r *Rig, rule idtable.Rule) {
	rule.Topics, rule.By, rule.Parts = Topic, records.ByParts, "json:id"
	r.SetRules([]idtable.Rule{rule})
}

func warnsOfUncompared(r *Rig) bool {
	return hasNotice(r, notice.RepeatUncompared)
}

// fetchRig counts the Fetch requests, and the bytes of their responses.
type fetchRig struct {
	*Rig
	fetches, bytes atomic.Int64
}

func newFetchRig(t *testing.T, change ...func(*proxy.Config)) *fetchRig {
	broker, r := NewBroker(t), new(fetchRig)
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		answer := x.Forward()
		if x.Key == kmsg.Fetch {
			r.fetches.Add(1)
			r.bytes.Add(int64(len(answer)))
		}
		x.Answer(answer)
	}))
	r.Rig = NewRigThrough(t, broker, addr, append(change, NotFilling)...)
	return r
}

func TestOriginalsOfAnotherRuleAreCompared(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, c := range []struct {
			before  string
			after   idtable.Rule
			code    int16
			fetches int64 // for the digests; the conflict's second look takes one more
		}{
			{"json:amount", byAmount, wire.InvalidRecord, 0},
			{amountAndTime, byAmount, wire.InvalidRecord, 1},
			{"", byAmount, wire.InvalidRecord, 1},
			{"json:amount", idtable.Rule{RejectConflicts: true}, wire.InvalidRecord, 1},
			{"json:amount", idtable.Rule{Compare: amountAndTime}, 0, 1},
			{"json:amount", idtable.Rule{}, 0, 1},
			{"", idtable.Rule{}, 0, 0},
		} {
			name := fmt.Sprintf("from %q to %q: ", c.before, c.after.Compare)
			r := newFetchRig(t, store, Ruled(idtable.Rule{Parts: "json:id", Compare: c.before}))
			pay(r.Rig, t, "a11 b11")
			setRule(r.Rig, c.after)
			Expect(t, name+"a repeat and a new one", pay(r.Rig, t, "a11 c11"), 0)
			Expect(t, name+"a conflict", pay(r.Rig, t, "b21"), c.code)
			Expect(t, name+"conflicts", tallyOf(r.Rig).Conflicts, 1)
			Expect(t, name+"fetches", r.fetches.Load(), c.fetches+1)
			Expect(t, name+"a warning", warnsOfUncompared(r.Rig), false)
			Expect(t, name+"log end", r.Direct(t).End(0), 3)
		}
	})
}

// failFetches answers so many Fetch requests with an error, or not at all if code is 0. It counts all.
func failFetches(broker *kfake.Cluster, code int16, count int32) *atomic.Int32 {
	seen := new(atomic.Int32)
	broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		fails := seen.Add(1) <= count
		if code == 0 {
			return nil, nil, fails
		}
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: code}}}}
		return resp, nil, fails
	})
	return seen
}

func TestOriginalsThatCantBeReadFailNoWrite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		code      int16
		count     int32
		conflicts uint64
	}{
		"no fault":          {0, 0, 1},
		"an election":       {wire.NotLeaderOrFollower, 3, 1},
		"an unknown error":  {-1, 1, 1},
		"no leader":         {wire.NotLeaderOrFollower, 1000, 0},
		"no READ":           {wire.TopicAuthorizationFailed, 1000, 0},
		"a log that is cut": {wire.OffsetOutOfRange, 1000, 0},
		"a hanging leader":  {0, 1000, 0},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := b.NewRig(NotFilling, Ruled(idtable.Rule{Parts: "json:id", Compare: amountAndTime}))
				pay(r, t, "a11")
				setRule(r, idtable.Rule{Compare: "json:amount"})
				fetches, began := failFetches(r.Broker, c.code, c.count), time.Now()
				Expect(t, "code", payOnce(r.Dial(t), "a21 b11"), 0)
				for range 10 {
					Expect(t, "a later repeat", payOnce(r.Dial(t), "a11"), 0)
				}
				if took := time.Since(began); took > 6*time.Second || fetches.Load() > 30 { // by the bubble's clock
					t.Errorf("the writes have taken %v, and %d fetches", took, fetches.Load())
				}
				Expect(t, "conflicts", tallyOf(r).Conflicts, c.conflicts)
				Expect(t, "a warning", warnsOfUncompared(r), c.conflicts == 0)
				Expect(t, "log end", r.Direct(t).End(0), 2)
			})
		})
	}
}

// flaggedAmounts returns the amounts of the letters that are marked as conflicts.
func (r lettersRig) flaggedAmounts() (all string) {
	for _, e := range r.entries(cmp.Or(r.dead, deadTopic)) {
		if headers := e.Record().Headers; string(headers[len(headers)-1].Value) == "true" {
			all += string(e.Value[len(`{"id":"a","amount":`)])
		}
	}
	return all
}

func TestOriginalsThatAreDeletedFlagNoLetter(t *testing.T) {
	withEachStore(t, func(t *testing.T, r lettersRig, _ *Rig) {
		setRule(r.Rig, idtable.Rule{Compare: amountAndTime})
		pay(r.Rig, t, "a11")
		pay(r.Rig, t, "b11")
		r.Broker.DeleteRecords(Topic, 0, 1)
		setRule(r.Rig, idtable.Rule{Compare: "json:amount", DeadLetter: deadTopic})
		Expect(t, "code", payOnce(r.Dial(t), "a21 b31"), 0)
		Expect(t, "letters", len(r.entries(deadTopic)), 2)
		Expect(t, "marked", r.flaggedAmounts(), "3")
		Expect(t, "a warning", warnsOfUncompared(r.Rig), true)
	})
}

func paymentsOf(ids []int, amountOf func(id int) int) []byte {
	var all []kmsg.Record
	for _, id := range ids {
		all = append(all, kmsg.Record{Value: fmt.Appendf(nil, `{"id":"%d","amount":%d,"at":1,"text":"%60d"}`, id+1, amountOf(id), id)})
	}
	header := batches.Plain()
	header.FirstTimestamp, header.MaxTimestamp = Recent, Recent
	return batches.Of(header, all...)
}

// The cache has room for the digests and the meanings of all. A batch is read for its digests, and once more if it has the original of
// a conflict.
func TestOriginalsOfAShuffledReplayAreReadOnce_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for _, c := range []struct{ count, inBatch int }{{100_000, 100}, {100_000, 5000}, {10_000, 1}} {
		r := newFetchRig(t, Ruled(idtable.Rule{Parts: "json:id", Compare: amountAndTime}), func(c *proxy.Config) { c.IDs.Bytes = 64 << 20 })
		client, ids := r.Dial(t), rand.New(rand.NewPCG(1, 1)).Perm(c.count)
		var logBytes int64
		for some := range slices.Chunk(slices.Sorted(slices.Values(ids)), c.inBatch) {
			batch := paymentsOf(some, func(int) int { return 1 })
			logBytes += int64(len(batch))
			client.Ask(requestFor(batch))
		}
		setRule(r.Rig, idtable.Rule{Compare: "json:amount"})
		for some := range slices.Chunk(ids, 500) {
			client.Ask(requestFor(paymentsOf(some, func(id int) int { return min(1, id%1000) })))
		}
		t.Logf("%+v: %d fetches of %d bytes, for a log of %d", c, r.fetches.Load(), r.bytes.Load(), logBytes)
		Expect(t, "conflicts", int(tallyOf(r.Rig).Conflicts), c.count/1000)
		Expect(t, "a warning", warnsOfUncompared(r.Rig), false)
		secondLooks := min(1, float64(c.inBatch)/1000) // one message in a thousand is a conflict
		Expect(t, "few bytes", float64(r.bytes.Load()) < (2+secondLooks)*float64(logBytes), true)
		Expect(t, "few fetches", r.fetches.Load() < int64(c.count/10), true)
	}
}

// One write needs originals from many more partitions than their leader has places.
func TestOriginalsOfManyPartitionsWaitWhileTheLeaderAnswers(t *testing.T) {
	t.Parallel()
	const count = 120
	for fetchTime, conflicts := range map[time.Duration]uint64{200 * time.Millisecond: count, time.Minute: 0} {
		t.Run(fetchTime.String(), func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				broker := b.NewBroker()
				addr := b.ListenBefore(broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
					answer := x.Forward()
					if x.Key == kmsg.Fetch {
						select {
						case <-time.After(fetchTime):
						case <-t.Context().Done():
						}
					}
					x.Answer(answer)
				}))
				up := upstream.Config{Brokers: broker.ListenAddrs(), Network: func(context.Context, string) (net.Conn, error) { return b.Dial(addr) }}
				r := StartRig(t, up, broker, NotFilling, Ruled(idtable.Rule{Parts: "json:id", Compare: amountAndTime}), func(c *proxy.Config) { c.Network = b.Listen })
				r.Network = func(_ context.Context, addr string) (net.Conn, error) { return b.Dial(addr) }
				r.Direct(t).Ask(&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: Topic, Count: count}}})
				client := r.Dial(t)
				var ids []int
				for id := range count {
					ids = append(ids, id)
					req := requestFor(paymentsOf([]int{id}, func(int) int { return 1 }))
					req.Topics[0].Partitions[0].Partition = int32(id)
					Expect(t, "code", client.Produce(req)[0].Code, 0)
				}
				setRule(r, idtable.Rule{Compare: "json:amount"})
				began := time.Now() // by the bubble's clock
				Expect(t, "code", client.Produce(requestFor(paymentsOf(ids, func(int) int { return 2 })))[0].Code, 0)
				Expect(t, "conflicts", tallyOf(r).Conflicts, conflicts)
				Expect(t, "a long wait in vain", conflicts == 0 && time.Since(began) > 6*time.Second, false)
			})
		})
	}
}

// Each original has its own batch, and the repeats come in a random order.
func TestOriginalsAreReadAheadOnlyForAReplay(t *testing.T) {
	t.Parallel()
	const count = 4000
	r := newFetchRig(t, Ruled(idtable.Rule{Parts: "json:id", Compare: amountAndTime}), func(c *proxy.Config) { c.IDs.Bytes = 16 << 20 })
	client, ids := r.Dial(t), rand.New(rand.NewPCG(1, 1)).Perm(count)
	var batchBytes int64
	for id := range count {
		batch := paymentsOf([]int{id}, func(int) int { return 1 })
		batchBytes = int64(len(batch))
		client.Ask(requestFor(batch))
	}
	setRule(r.Rig, idtable.Rule{Compare: "json:amount"})
	repeat := func(ids []int, inWrite int) {
		for some := range slices.Chunk(ids, inWrite) {
			client.Ask(requestFor(paymentsOf(some, func(id int) int { return min(1, id%100) })))
		}
		t.Logf("%d fetches of %d bytes", r.fetches.Load(), r.bytes.Load())
	}
	repeat(ids[:20], 5)
	Expect(t, "few bytes for scattered repeats", r.bytes.Load() < 2*20*batchBytes, true)
	repeat(ids[20:], 30)
	Expect(t, "few fetches", r.fetches.Load() < count/8, true)
	Expect(t, "few bytes", r.bytes.Load() < count*batchBytes*5/4, true)
	Expect(t, "conflicts", tallyOf(r.Rig).Conflicts, count/100)
	Expect(t, "a warning", warnsOfUncompared(r.Rig), false)
}
