package ids_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// This file is about rules without dead-letter= and conflict=.

// creations answers each CreateTopics with an error code, unless that is 0. It keeps the topics that were asked for.
type creations struct {
	code  atomic.Int32
	asked atomic.Pointer[kmsg.CreateTopicsRequestTopic]
}

func watchCreations(broker *kfake.Cluster, code int16) *creations {
	c := new(creations)
	c.code.Store(int32(code))
	broker.ControlKey(int16(kmsg.CreateTopics), func(raw kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		req := raw.(*kmsg.CreateTopicsRequest)
		c.asked.Store(&req.Topics[0])
		resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
		resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: req.Topics[0].Topic, ErrorCode: int16(c.code.Load())}}
		return resp, nil, c.code.Load() != 0
	})
	return c
}

func hasNotice(r *Rig, kind *notice.Kind) bool {
	return slices.ContainsFunc(r.Notices(), func(n proxy.Notice) bool { return n.Kind == kind })
}

// The control is a rule with conflict=drop.
func TestOnlyConflictsAreKept(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, keeps := range []bool{true, false} {
			r := lettersRig{Rig: NewRig(t, store, Ruled(idtable.Rule{Topics: "*", Parts: "json:id", KeepsConflicts: keeps})), t: t, dead: ownTopic}
			created := watchCreations(r.Broker, 0)
			Expect(t, "new ones, and repeats", []int16{pay(r.Rig, t, "a11 b11"), pay(r.Rig, t, "a11 c11 c11")}, []int16{0, 0})
			Expect(t, "a topic for repeats", created.asked.Load() != nil, false)
			Expect(t, "conflicts", pay(r.Rig, t, "a21 b11 d11 d31"), 0)
			Expect(t, "log end", r.Direct(t).End(0), 4)
			Expect(t, "a topic for conflicts", created.asked.Load() != nil, keeps)
			if !keeps {
				continue
			}
			Expect(t, "letters", []any{len(r.entries(ownTopic)), r.flaggedAmounts()}, []any{2, "23"})
			settings := make(map[string]string)
			for _, one := range created.asked.Load().Configs {
				settings[one.Name] = *one.Value
			}
			Expect(t, "retention", []string{settings["cleanup.policy"], settings["retention.ms"], settings["retention.bytes"]}, []string{"delete", "-1", "-1"})
		}
	})
}

func TestAConflictThatCantBeKeptIsRefused(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := lettersRig{Rig: NewRig(t, store, Ruled(idtable.Rule{Parts: "json:id", KeepsConflicts: true})), t: t, dead: ownTopic}
		created := watchCreations(r.Broker, wire.TopicAuthorizationFailed)
		pay(r.Rig, t, "a11")
		Expect(t, "a repeat", payOnce(r.Dial(t), "a11 b11"), 0)
		Expect(t, "a conflict", payOnce(r.Dial(t), "c11 a21"), wire.InvalidRecord)
		Expect(t, "log end", r.Direct(t).End(0), 2)
		Expect(t, "a notice", hasNotice(r.Rig, notice.ConflictNotKept), true)
		Expect(t, "its neighbour, corrected", payOnce(r.Dial(t), "c31"), 0)
		Expect(t, "log end", r.Direct(t).End(0), 3)

		created.code.Store(int32(wire.RequestTimedOut))
		time.Sleep(1100 * time.Millisecond) // a refusal counts for a second
		Expect(t, "while the controller is away", payOnce(r.Dial(t), "a21"), wire.RequestTimedOut)
		created.code.Store(0)
		Expect(t, "with the right", pay(r.Rig, t, "a21"), 0)
		Expect(t, "kept", r.flaggedAmounts(), "2")
	})
}

// Only the batch with the conflict fails, and an idempotent producer can use its sequence numbers again.
// Kafka creates such a topic for a consumer that subscribes before the first conflict.
func TestNoConflictGoesToATopicWithARetention(t *testing.T) {
	t.Parallel()
	for retention, want := range map[string]int16{"-1": 0, "604800000": wire.InvalidRecord} {
		r := NewRig(t, Ruled(idtable.Rule{Parts: "json:id", KeepsConflicts: true}))
		if err := r.Broker.CreateTopic(ownTopic, 1, map[string]string{"retention.ms": retention}); err != nil {
			t.Fatal(err)
		}
		pay(r, t, "a11")
		Expect(t, "a conflict with the retention "+retention, payOnce(r.Dial(t), "a21"), want)
	}
}

func TestARefusedConflictSparesOtherBatches(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := lettersRig{Rig: NewRig(t, ByHeader, store), t: t}
		watchCreations(r.Broker, wire.PolicyViolation)
		c := r.Dial(t)
		var codes []int16
		for _, got := range c.Burst(
			ProduceRequest(9, 1, messages(0, "a", "1")), ProduceRequest(9, 1, messages(0, "b", "2")),
			ProduceRequest(9, 1, messages(0, "xA", "9 1")), ProduceRequest(9, 1, messages(0, "c", "3")),
		) {
			codes = append(codes, got[0].Code)
		}
		Expect(t, "codes", codes, []int16{0, 0, wire.InvalidRecord, 0})

		id := c.ProducerID()
		send := func(first int32, values, ids string) int16 {
			b := messages(0, values, ids)
			b.PID, b.Epoch, b.First = id, 0, first
			return c.Produce(ProduceRequest(9, -1, b))[0].Code
		}
		codes = []int16{send(0, "d", "4"), send(1, "yA", "8 1"), send(1, "e", "5"), send(2, "fy", "6 8")}
		Expect(t, "codes with idempotence", codes, []int16{0, wire.InvalidRecord, 0, 0})
		Expect(t, "topic", r.values(Topic), "abcdefy")
	})
}

// Its client would not learn of a refusal.
func TestAConflictThatCantBeKeptIsStoredWithoutAcks(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := lettersRig{Rig: NewRig(t, ByHeader, store), t: t}
		watchCreations(r.Broker, wire.TopicAuthorizationFailed)
		c := r.Dial(t)
		c.Produce(ProduceRequest(9, 1, messages(0, "a", "1")))
		c.Burst(ProduceRequest(9, 0, messages(0, "bA", "2 1")), ProduceRequest(9, 1, messages(0, "c", "3")))
		Expect(t, "topic", r.values(Topic), "Aabc")
	})
}

// A true retry goes into the slot of its first attempt.
func TestARetryInAnOldSlotIsNoConflict(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r, l := NewLyingRig(t, WithCode(InDoubt), ByHeader, store)
		created := watchCreations(r.Broker, wire.TopicAuthorizationFailed)
		l.Once()
		Expect(t, "first", r.Dial(t).Produce(ProduceRequest(9, 1, messages(0, "a", "1")))[0].Code, InDoubt)
		Expect(t, "its retry", r.Insist(t, messages(0, "a", "1")).Code, 0)
		Expect(t, "log end, and a letter", []any{r.Direct(t).End(0), created.asked.Load() != nil}, []any{1, false})
	})
}

func TestAMessageWhoseOriginalIsGoneIsAConflict(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, rule := range []idtable.Rule{{KeepsConflicts: true}, {RejectConflicts: true, Compare: "json:amount"}} {
			r := lettersRig{Rig: NewRig(t, store, Ruled(idtable.Rule{Parts: "json:id", Compare: amountAndTime}), NotFilling), t: t, dead: ownTopic}
			pay(r.Rig, t, "a11")
			pay(r.Rig, t, "b11")
			r.Broker.DeleteRecords(Topic, 0, 1)
			setRule(r.Rig, rule)
			Expect(t, "a repeat that can be compared", payOnce(r.Dial(t), "b11"), 0)
			if rule.RejectConflicts {
				Expect(t, "code", payOnce(r.Dial(t), "c11 a21"), wire.InvalidRecord)
				Expect(t, "log end", r.Direct(t).End(0), 2)
				continue
			}
			Expect(t, "code", payOnce(r.Dial(t), "c11 a21"), 0)
			Expect(t, "marked", r.flaggedAmounts(), "2")
		}
	})
}

// With conflict=reject, the code shows whether a true repeat was compared.
func TestAnOriginalThatCantBeReadNowIsADelay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fetchCode int16
		count     int32
		want      int16
	}{
		"a long election":  {wire.NotLeaderOrFollower, 35, 0},
		"a hanging leader": {0, 2, 0},
		"no leader":        {wire.NotLeaderOrFollower, 1 << 20, wire.RequestTimedOut},
		"no READ":          {wire.TopicAuthorizationFailed, 1 << 20, wire.InvalidRecord},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T, b *Bubble) {
				r := b.NewRig(Ruled(idtable.Rule{Parts: "json:id", Compare: amountAndTime}), func(c *proxy.Config) { c.GiveUp = 25 * time.Second })
				pay(r, t, "a11")
				setRule(r, byAmount)
				failFetches(r.Broker, c.fetchCode, c.count)
				began := time.Now()
				Expect(t, "code", payOnce(r.Dial(t), "a12"), c.want)
				Expect(t, "the wait is named", hasNotice(r, notice.OriginalsLate), c.want != wire.InvalidRecord)
				if c.want == 0 && time.Since(began) < 5*time.Second {
					t.Errorf("the fault has lasted only for %v", time.Since(began))
				}
			})
		})
	}
}
