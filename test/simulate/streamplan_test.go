package simulate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// setting is what a plan with streams says about Kafka and the store.
type setting struct {
	kafka     time.Duration // a round trip to a broker
	store     time.Duration // a round trip to the shared store
	compacted bool
	logins    bool // the brokers ask for SASL, and only the clients have credentials
	emulated  bool // the brokers check no sequences: UPSTREAM_IDEMPOTENCE=none
	// listsRights is set if Metadata lists the user's rights. Kafka does that, but not every other service.
	listsRights bool
	// namesLeaders is set if NOT_LEADER_OR_FOLLOWER names the next leader, as Kafka does since 3.7 (KIP-951).
	namesLeaders bool
	writeOnly    bool // the user lacks READ
}

// streamPlan describes an application that makes messages at its own pace, and its producer.
type streamPlan struct {
	id    int
	rate  int           // messages a second, for all partitions together
	lasts time.Duration // for how long
	cold  bool          // instead, it makes one message for each partition, all at once
	keys  int           // record keys in each partition; 0: each row is new

	replaysAt time.Duration // from then on, it sends the first stream's messages again instead

	padding int // further bytes in each record

	tombstones   int  // percentage of the messages; most are followed by a value for the same key
	tombstoneIDs bool // tombstones have an id, too
	withoutID    int  // percentage of the values

	version    int16
	idempotent bool
	noAcks     bool
	inFlight   int           // requests on a connection; 0: no limit
	linger     time.Duration // how long a message waits for others
	wide       bool          // a request contains a batch for each partition
	compressed int           // percentage of the batches; librdkafka compresses only those that get smaller
	batchSize  int           // in bytes; 0: maxBatchBytes
	sending    time.Duration // how long it is busy with each request
	sendsPast  time.Duration // its backoff, if newer messages don't wait for a retry
}

// The producers, with their defaults.
var (
	librdkafka = streamPlan{version: 10, linger: 5 * time.Millisecond}
	kafkajs    = streamPlan{version: 7, wide: true}
	sarama     = streamPlan{version: 7, inFlight: 5, wide: true}
	java       = streamPlan{version: 13, idempotent: true, inFlight: 5, linger: 5 * time.Millisecond, wide: true}
)

// streamKind is a kind of plans with streams.
type streamKind struct {
	name string
	draw func(seed uint64) plan
}

var streamKinds = []streamKind{
	{"steady", drawSteady}, {"cold", drawCold}, {"elections", drawElections}, {"faults", drawFaults}, {"emulate", drawEmulated},
	{"rules", drawRuleChange}, {"replays", drawReplay}, {"hints", drawHintFaults}, {"hidden", drawHidden},
}

// streamsOver returns a plan with one Oncegate and three brokers, to which streams can be added.
func streamsOver(place idPlace, partitions int, s setting) plan {
	p := plan{seed: 1, brokers: 3, partitions: partitions, giveUp: 25 * time.Second, idle: 5 * time.Minute, setting: s}
	if place != nowhere {
		p.ids = idsPlan{place: place, by: records.ByHeader, sites: 1}
	}
	return p
}

// warmUp returns when all connections are open and all first questions are answered.
func (p plan) warmUp() time.Duration {
	return 300*time.Millisecond + 20*(p.setting.kafka+p.setting.store)
}

// drawStreams returns a plan without faults whose streams last so long after the warm-up.
func drawStreams(r *rand.Rand, seed uint64, lasts time.Duration) plan {
	place := pick(r, nowhere, inMemory, inStore)
	s := setting{kafka: pick[time.Duration](r, 2, 20, 70, 200) * time.Millisecond, compacted: r.IntN(3) == 0, logins: r.IntN(4) == 0}
	if place == inStore {
		s.store = pick(r, time.Millisecond, 5*time.Millisecond, 20*time.Millisecond)
	}
	p := streamsOver(place, pick(r, 1, 1, 3), s)
	p.seed, p.journal = seed, r.IntN(2) == 0
	for id := range pick(r, 1, 1, 1, 2) {
		c := pick(r, librdkafka, librdkafka, librdkafka, kafkajs, sarama, java)
		c.id, c.rate, c.lasts = id, pick(r, 50, 50, 200, 200, 200, 400, 400, 1000), p.warmUp()+lasts
		c.keys, c.compressed = pick(r, 0, 0, 5, 200), pick(r, 0, 0, 70, 100)
		c.tombstones, c.tombstoneIDs, c.withoutID = pick(r, 0, 20, 50), r.IntN(4) == 0, pick(r, 0, 0, 0, 30)
		if c.rate == 50 { // with acks=0, one joined batch must hold what comes in a round trip
			c.padding = pick(r, 0, 5000)
		}
		p.streams = append(p.streams, c)
	}
	return p
}

// drawSteady returns a plan without faults.
func drawSteady(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 11))
	p := drawStreams(r, seed, 2*time.Second)
	for i := range p.streams {
		p.streams[i].noAcks = !p.streams[i].idempotent && r.IntN(5) == 0
	}
	return p
}

// drawCold returns a plan in which a producer begins to write to many partitions of a topic with a rule.
func drawCold(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 12))
	place, s := pick(r, inMemory, inStore), setting{kafka: 5 * time.Millisecond, logins: r.IntN(4) == 0}
	if place == inStore {
		s.store = time.Millisecond
	}
	p := streamsOver(place, pick(r, 200, 400), s)
	c := pick(r, java, java, sarama, kafkajs)
	c.cold = true
	p.seed, p.journal, p.streams = seed, r.IntN(2) == 0, []streamPlan{c}
	return p
}

// faultGap is the time between two elections.
const faultGap = 2 * time.Second

// drawElections returns a plan with preferred leader elections, or with a rolling restart.
func drawElections(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 13))
	n, action := 1+r.IntN(3), pick(r, elect, elect, rollBroker)
	p := drawStreams(r, seed, time.Duration(n)*faultGap)
	p.setting.listsRights = true
	for i := range n {
		f := fault{moment: pick(r, taken, appended), from: p.warmUp() + time.Duration(i)*faultGap, action: action}
		if action == rollBroker {
			f.broker, f.time = i, 500*time.Millisecond
		}
		p.faults = append(p.faults, f)
	}
	return p
}

// drawFaults returns a plan with lost answers and other faults.
func drawFaults(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 14))
	const lasts = 2 * time.Second
	p := drawStreams(r, seed, lasts)
	among := []fault{
		{moment: answered, action: resetUpstream},
		{moment: answered, action: resetUpstream},
		{moment: forwarded, action: strayUpstream},
		{moment: appended, action: resetClient},
		{moment: appended, action: closeClient},
		{moment: answered, action: slow, time: 300 * time.Millisecond},
		{moment: taken, action: refuse, code: codeNotEnoughReplicas},
		{moment: appended, action: failAfter, code: codeTimedOut},
		{moment: appended, action: restartBroker, time: 500 * time.Millisecond},
		{moment: appended, action: elect},
	}
	if p.journal {
		among = append(among, fault{moment: appended, action: killProxy, time: 200 * time.Millisecond}, fault{moment: appended, action: drainProxy, time: 200 * time.Millisecond})
	}
	if p.ids.place == inStore {
		among = append(among, fault{moment: claiming, action: cutStore}, fault{moment: claimed, action: stallStore, time: 500 * time.Millisecond})
	}
	for range 1 + r.IntN(4) {
		f := pick(r, among...)
		f.from = p.warmUp() + time.Duration(r.Int64N(lasts.Milliseconds()))*time.Millisecond
		p.faults = append(p.faults, f)
	}
	return p
}

// drawHidden returns a plan with a rule in which the log does not show some first attempts. Either the user may not
// read, or the cleaner runs while Oncegate is down.
func drawHidden(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 17))
	p := drawFaults(seed)
	if p.ids.place == nowhere {
		p.ids = idsPlan{place: inMemory, by: records.ByHeader, sites: 1}
	}
	p.journal, p.setting.listsRights, p.streams = true, true, p.streams[:1]
	c := &p.streams[0]
	c.keys, c.rate, c.lasts = pick(r, 2, 5, 20), pick(r, 200, 400), p.warmUp()+time.Second
	c.padding = 0

	last := fault{moment: appended, from: c.lasts - 3*p.setting.kafka/2 - 10*time.Millisecond, action: killProxy, time: 3 * cleanerPause}
	if r.IntN(2) == 0 {
		p.setting.compacted = true
	} else {
		p.setting.writeOnly = true
		last.action = pick(r, killProxy, closeClient, resetClient, restartBroker)
	}
	p.faults = []fault{last} // so late that few newer values hide a wrong one
	return p
}

// drawEmulated returns a plan with faults for a Kafka without idempotence. Each partition then has one
// request in flight, so the streams are slower. Compaction is left out, since it has further exceptions.
func drawEmulated(seed uint64) plan {
	p := drawFaults(seed)
	p.setting.emulated, p.setting.compacted = true, false
	for i := range p.streams {
		p.streams[i].rate = 50
	}
	return p
}

// onlyElections reports whether leaders move, and nothing else goes wrong.
func (p plan) onlyElections() bool {
	other := func(f fault) bool { return f.action != elect && f.action != rollBroker }
	return len(p.faults) > 0 && !slices.ContainsFunc(p.faults, other)
}

// hidesFaults reports whether Oncegate must keep all faults of a plan from its clients. That holds for the faults of
// brokers and of the way to them, if Oncegate has a login of its own.
func (p plan) hidesFaults() bool {
	reachesClient := func(f fault) bool {
		switch f.action {
		case resetUpstream, strayUpstream, slow, restartBroker, moveLeader, elect, rollBroker:
			return false
		case refuse, failAfter:
			return f.code != wire.NotLeaderOrFollower && f.code != wire.RequestTimedOut
		}
		return true
	}
	return !p.setting.logins && !p.setting.emulated && !slices.ContainsFunc(p.faults, reachesClient)
}

// simplerStreams returns the plans in which one thing about the streams or the setting is simpler.
func (p plan) simplerStreams() (all []plan) {
	add := func(change func(*plan)) {
		q := p
		q.streams = slices.Clone(p.streams)
		change(&q)
		if len(q.streams) > 0 && q.String() != p.String() {
			all = append(all, q)
		}
	}
	for i := range p.streams {
		add(func(q *plan) { q.streams = without(q.streams, i) })
		add(func(q *plan) { q.streams[i].rate = min(q.streams[i].rate, 50) })
		add(func(q *plan) { q.streams[i].compressed = 0 })
		add(func(q *plan) { q.streams[i].padding = 0 })
		add(func(q *plan) { q.streams[i].tombstones = 0 })
		add(func(q *plan) { q.streams[i].withoutID = 0 })
	}
	add(func(q *plan) { q.partitions = 1 })
	add(func(q *plan) { q.setting.compacted = false })
	add(func(q *plan) { q.setting.logins = false })
	return all
}

// clause is a part of a description that is left out unless it applies.
type clause struct {
	applies bool
	text    string
}

func describe(clauses ...clause) string {
	var texts []string
	for _, c := range clauses {
		if c.applies {
			texts = append(texts, c.text)
		}
	}
	return strings.Join(texts, ", ")
}

func (s setting) String() string {
	return describe(
		clause{true, fmt.Sprintf("Kafka is %v away", s.kafka)},
		clause{s.store > 0, fmt.Sprintf("the store %v", s.store)},
		clause{s.compacted, "the topic is compacted"},
		clause{s.logins, "clients log in to Kafka themselves"},
		clause{s.listsRights, "brokers list the user's rights"},
		clause{s.namesLeaders, "errors name the next leader"},
		clause{s.writeOnly, "the user lacks READ"},
		clause{s.emulated, "Kafka has no idempotence"},
	)
}

func (c streamPlan) String() string {
	return describe(
		clause{true, fmt.Sprintf("stream %d: Produce v%d, linger %v", c.id, c.version, c.linger)},
		clause{c.idempotent, "with a producer id"},
		clause{c.noAcks, "acks=0"},
		clause{c.inFlight == 0, "no limit in flight"},
		clause{c.inFlight > 0, fmt.Sprintf("%d in flight", c.inFlight)},
		clause{c.wide, "one request for all partitions"},
		clause{c.compressed > 0, fmt.Sprintf("%d%% of the batches with lz4", c.compressed)},
		clause{c.batchSize > 0, fmt.Sprintf("batches of up to %d bytes", c.batchSize)},
		clause{c.sending > 0, fmt.Sprintf("%v for each request", c.sending)},
		clause{c.cold, "one message for each partition"},
		clause{c.rate > 0, fmt.Sprintf("%d messages a second for %v", c.rate, c.lasts)},
		clause{c.replaysAt > 0, fmt.Sprintf("it sends those of stream 0 again from %v on", c.replaysAt)},
		clause{c.padding > 0, fmt.Sprintf("%d bytes each", c.padding)},
		clause{c.keys > 0, fmt.Sprintf("%d record keys", c.keys)},
		clause{c.tombstones > 0, fmt.Sprintf("%d%% tombstones", c.tombstones)},
		clause{c.tombstones > 0 && c.tombstoneIDs, "with ids"},
		clause{c.withoutID > 0, fmt.Sprintf("%d%% of the values have no id", c.withoutID)},
	)
}
