package ids_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/dice"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// raceCase describes producers that send the same records at the same time, as when two runs of a job overlap.
type raceCase struct {
	place      string // of the ids; with a shared store, each producer has an Oncegate of its own
	idempotent bool
	compacted  bool // so the precaution holds
	tombstones bool // a third of the records are tombstones without an id
	lacksRead  bool // so a slot that another producer has filled stays unresolved
	doubts     bool // a tenth of the writes get an error that leaves their slots in doubt
	producers  int
}

func TestRacingProducersKeepLastValues_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for _, place := range []string{"journal", "shared"} {
		c := raceCase{place: place, idempotent: true, tombstones: true, producers: 2}
		t.Run(place, c.run)
	}
	t.Run("without READ", raceCase{place: "shared", lacksRead: true, producers: 3}.run)
	t.Run("tombstones without READ", raceCase{place: "shared", tombstones: true, lacksRead: true, producers: 3}.run)
	t.Run("with errors", raceCase{place: "memory", tombstones: true, doubts: true, producers: 2}.run)
}

func TestEveryRaceKeepsLastValues_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for _, place := range []string{"memory", "journal", "shared"} {
		for bits := range 1 << 6 {
			has := func(bit int) bool { return bits>>bit&1 == 1 }
			c := raceCase{place: place, idempotent: has(0), compacted: has(1), tombstones: has(2), lacksRead: has(3), doubts: has(4), producers: 2 + bits>>5}
			t.Run(fmt.Sprintf("%+v", c), c.run)
		}
	}
}

func (c raceCase) run(t *testing.T) {
	t.Parallel()
	random := dice.New(t)
	store := storeThatOutlivesKills(t, c.place)
	broker := NewBroker(t)
	addrs := broker.ListenAddrs()
	if c.doubts {
		addrs = []string{failSomeWrites(t, broker, random)}
	}
	r := NewRigBefore(t, broker, addrs, ByHeader, store)
	if c.compacted {
		compactTopic(t, r)
	}
	allowReading := func() {}
	if c.lacksRead {
		allowReading = r.ForbidReading()
	}
	direct, racers := r.Direct(t), make([]racer, c.producers)
	for n := range racers {
		if n > 0 && c.place == "shared" {
			r = NewRigBefore(t, broker, addrs, ByHeader, store)
		}
		racers[n] = racer{client: r.DialAs(t, r.Addr().String(), fmt.Sprint("job", n)), producerID: -1, retries: c.doubts, random: random.Split()}
		if c.idempotent {
			racers[n].producerID = direct.ProducerID()
		}
	}

	sent := make(map[string][]string)
	for round := range 100 {
		words := c.drawRecords(random, round, sent)
		var running sync.WaitGroup
		for n := range racers {
			running.Go(func() { racers[n].send(t, words) })
		}
		running.Wait()
	}

	allowReading()
	logs := make(map[string][]string)
	for _, record := range direct.Records() {
		logs[string(record.Key)] = append(logs[string(record.Key)], string(record.Value))
	}
	for key, values := range sent {
		log, last := logs[key], values[len(values)-1]
		if slices.ContainsFunc(values, func(value string) bool { return !slices.Contains(log, value) }) {
			t.Errorf("%s has the values %q, and has lost some of %q", key, log, values)
		} else if log[len(log)-1] != last && c.keepsLastValues() {
			t.Errorf("%s has the values %q, and should end with %q", key, log, last)
		}
	}
}

// keepsLastValues reports whether more than losses is judged. Without READ, nobody can find out what has become of a write
// in doubt. It is stored again without a check, and now and then behind another racer's newer value. The same happens
// if a racer pauses for a second before its write, and its slot gets no fence because of a tombstone; see avoidSlot.
func (c raceCase) keepsLastValues() bool { return !c.lacksRead || !c.doubts && !c.tombstones }

// drawRecords returns the words for rows of a round, and notes the values of each record key.
func (c raceCase) drawRecords(random *dice.Dice, round int, sent map[string][]string) (words []string) {
	for n := range 20 {
		key := fmt.Sprintf("k%d-%d", round, random.Roll(4))
		if c.tombstones && random.Roll(3) == 0 {
			words, sent[key] = append(words, key), append(sent[key], "")
		} else {
			words, sent[key] = append(words, fmt.Sprintf("%s=%d#%[1]s=%[2]d", key, n)), append(sent[key], fmt.Sprint(n))
		}
	}
	return words
}

type racer struct {
	client     *Client
	producerID int64
	sequence   int32
	retries    bool
	random     *dice.Dice
}

// send sends records in batches of random sizes. An idempotent producer has several in flight.
func (r *racer) send(t *testing.T, words []string) {
	var left []*kmsg.ProduceRequest
	for len(words) > 0 {
		n := min(len(words), 1+r.random.Roll(10))
		req := rows(strings.Join(words[:n], " "))
		if r.producerID >= 0 {
			wire.StampBatch(req.Topics[0].Partitions[0].Records, r.producerID, 0, r.sequence)
		}
		left, words, r.sequence = append(left, req), words[n:], r.sequence+int32(n)
	}
	for attempts := 0; len(left) > 0; attempts++ {
		inFlight := 1
		if r.producerID >= 0 {
			inFlight = min(len(left), 1+r.random.Roll(3))
		}
		for _, got := range r.client.Burst(left[:inFlight]...) {
			if r.retries && got[0].Code == InDoubt && attempts < 100 {
				break
			}
			Expect(t, "a racer's error", got[0].Code, 0)
			left = left[1:]
		}
	}
}

// failSomeWrites returns an address of the broker at which a tenth of the writes fail. Half of those are stored.
func failSomeWrites(t *testing.T, broker *kfake.Cluster, random *dice.Dice) (addr string) {
	before, after := random.Split(), random.Split()
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		return Refusal(req, InDoubt), nil, before.Roll(20) == 0
	})
	return ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if answer := x.Forward(); x.Key == kmsg.Produce && answer != nil && after.Roll(20) == 0 {
			x.Write(ErrorInstead(tap.Prefixed(answer), InDoubt))
		} else {
			x.Answer(answer)
		}
	}))
}

func compactTopic(t *testing.T, r *Rig) {
	compact := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}
	admin := kadm.NewClient(r.Client(t, kgo.SeedBrokers(r.Broker.ListenAddrs()...)))
	_, err := admin.AlterTopicConfigs(t.Context(), compact, Topic)
	Expect(t, "switching compaction on", err, nil)
}
