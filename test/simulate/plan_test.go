package simulate

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// plan describes a whole run. draw creates it from a seed.
type plan struct {
	seed       uint64
	kind       string // its name in kinds
	brokers    int
	partitions int
	giveUp     time.Duration
	idle       time.Duration
	journal    bool
	ids        idsPlan
	clients    []clientPlan
	faults     []fault

	// A plan has either clients or streams.
	streams []streamPlan
	setting setting
	change  ruleChange
}

type clientPlan struct {
	id         int
	idempotent bool
	content    content
	times      times
	newTimes   bool // each retry has later timestamps
	shared     bool // other clients have the same client id
	short      bool // a new process for each message: it connects, sends, reads the answer and closes
	hasty      bool // sometimes closes the connection before it can have the answer
	resets     bool // closes connections with a reset
	noAcks     bool // acks=0
	tries      int  // gives up a batch after so many tries; 0: never
	version    int16
	inFlight   int
	wide       bool // a request contains a batch for each partition
	partitions []int32
	batches    int           // for each partition
	records    int           // in each batch, at most
	timeout    time.Duration // for an answer; 0: none
	think      time.Duration // between batches, at most
	begins     time.Duration // it waits so long before its first batch

	// Only for a topic with ids:
	ids       ids
	withoutID int  // percentage of the records that have no id
	variants  int  // percentage of those with an id that are tombstones, new deliveries or invalid
	site      int  // where it connects first
	roams     bool // may go to another site when it has lost a connection
}

// content is the kind of records that a client sends.
type content int

const (
	unique  content = iota
	equal           // all records are equal, also to those of other clients
	toggled         // the client has a few keys, whose values change between on and off
)

// times is the kind of timestamps that a client sends.
type times int

const (
	rising times = iota
	level        // always the same
	missing
	current // the time at which the run began
)

func (c clientPlan) value(partition int32, batch, record int) string {
	switch c.content {
	case equal:
		return "same"
	case toggled:
		return fmt.Sprintf("c%d.%d=%s", c.id, record, [...]string{"on", "off"}[batch%2])
	}
	return fmt.Sprintf("c%d.%d.%d.%d", c.id, partition, batch, record)
}

func (c clientPlan) time(b *clientBatch) int64 {
	if c.times == missing {
		return -1
	}
	at := int64(1_000_001) // no whole second, so it can prove a retry
	if c.times == current {
		at = b.c.w.started.UnixMilli()
	}
	if c.times == rising {
		at += int64(1000 * b.place)
	}
	if c.newTimes {
		at += int64(b.tries)
	}
	return at
}

// provesRetries reports whether the client's timestamps show what is a retry.
func (c clientPlan) provesRetries() bool {
	return (c.times == rising || c.times == level) && !c.newTimes
}

func (c clientPlan) clientID() string {
	if c.shared {
		return "app"
	}
	return fmt.Sprintf("c%d", c.id)
}

// moment is a point on the way of a Produce request and its answer.
type moment int

const (
	sent      moment = iota // the client has sent it
	forwarded               // the proxy has forwarded it
	taken                   // the broker begins to process it
	appended                // the broker has appended its batches
	answered                // the broker has answered
	answering               // the proxy has answered
	claiming                // the shared store gets claims, or news of their ids
	claimed                 // the shared store has carried them out
	moments
)

var momentNames = [moments]string{
	"a client has sent Produce request", "the proxy has forwarded Produce request", "a broker begins Produce request",
	"a broker has appended Produce request", "a broker has answered Produce request", "the proxy has answered Produce request",
	"the store gets pipeline", "the store has run pipeline",
}

type action int

const (
	resetClient action = iota
	closeClient
	silenceClient
	resetUpstream
	strayUpstream
	silenceUpstream
	slow
	refuse
	failAfter
	restartBroker
	moveLeader
	killProxy
	drainProxy
	cutStore
	stallStore
	restartStore
	emptyStore
	elect // this and the next are only for streams
	rollBroker
	refuseLetters
	rewindStore
	loseAppend
	lateStore
	actions
)

var actionNames = [actions]string{
	"the client's connection is reset", "the client closes its connection", "the client's connection becomes silent", "the connection to the broker is reset",
	"the connection to the broker is reset, but sent data arrive", "the connection to the broker becomes silent", "a delay",
	"the broker refuses the request", "the broker returns an error after it has appended the batch", "the broker stops and starts again", "another broker becomes leader",
	"the proxy is killed and started again", "the proxy is shut down and started again",
	"a connection to the store is reset", "the store stands still", "the store stops and starts again", "the store stops and starts again without its keys",
	"each partition gets the next broker as its leader", "a broker hands its partitions over, stops and starts again",
	"the dead-letter topic refuses all letters",
	"a replica that is behind replaces the store, and a proxy is killed", "a batch lies above the high watermark, and vanishes",
	"a relay holds the store's commands until they time out, and delivers them",
}

// fault strikes at the nth occurrence of a moment. If nth is 0, it strikes at the first one from a time on.
type fault struct {
	moment moment
	nth    int
	from   time.Duration
	broker int // for rollBroker
	only   int // for elect: only so many partitions move; 0 for all
	action action
	time   time.Duration // of the delay, or until the restart
	code   int16         // the broker's error
	forget bool          // after its restart, the broker knows only one batch of each producer
}

func (f fault) String() string {
	s := fmt.Sprintf("when %s %d: %s", momentNames[f.moment], f.nth, actionNames[f.action])
	if f.nth == 0 {
		s = fmt.Sprintf("from %v on, when %s: %s", f.from, momentNames[f.moment], actionNames[f.action])
	}
	switch f.action {
	case slow:
		s += fmt.Sprintf(" of %v", f.time)
	case stallStore, refuseLetters:
		s += fmt.Sprintf(" for %v", f.time)
	case restartBroker, rollBroker, killProxy, drainProxy, restartStore, emptyStore, rewindStore, loseAppend, lateStore:
		s += fmt.Sprintf(" after %v", f.time)
	case refuse, failAfter:
		s += fmt.Sprintf(", code %d", f.code)
	}
	if f.only > 0 {
		s += fmt.Sprintf(", only for %d partitions", f.only)
	}
	if f.forget {
		s += ", and then knows only one batch of each producer"
	}
	return s
}

// weights are the relative frequencies of the actions.
var weights = [actions]int{8, 8, 3, 10, 10, 3, 8, 6, 8, 5, 6, 5, 2}

// draw returns the plan of a seed.
func draw(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 7))
	p := plan{
		seed: seed, brokers: 1 + r.IntN(3), partitions: 1 + r.IntN(3),
		giveUp: pick(r, 2*time.Second, 5*time.Second, 25*time.Second),
		idle:   pick(r, time.Second, time.Minute), journal: r.IntN(2) == 0,
	}
	for i := range 1 + r.IntN(4) {
		c := clientPlan{
			id: i, idempotent: r.IntN(5) < 2, version: pick(r, int16(3), 7, 9, 11, 13),
			content: pick(r, unique, unique, equal, equal, toggled), times: pick(r, rising, level, missing),
			shared: r.IntN(2) == 0, short: r.IntN(4) == 0, hasty: r.IntN(4) == 0, resets: r.IntN(3) == 0,
			batches: 2 + r.IntN(8), records: 1 + r.IntN(3), timeout: pick(r, 0, time.Second, 4*time.Second, 30*time.Second),
			think: pick(r, 0, 5*time.Millisecond, 50*time.Millisecond, 2*time.Second), wide: r.IntN(3) == 0,
		}
		c.inFlight = pick(r, 1, 1, 3, 5)
		if !c.idempotent {
			c.newTimes, c.noAcks = r.IntN(2) == 0, r.IntN(6) == 0
			c.inFlight = pick(r, 1, 1, 1, 3)
		}
		if c.short || !c.idempotent {
			// A long-lived producer with a producer id never gives up, since that would leave a
			// gap in its sequence numbers.
			c.tries = pick(r, 0, 0, 1, 2)
		}
		if c.noAcks && r.IntN(2) == 0 {
			c.think = 0 // it sends everything at once and closes
		}
		if c.short || c.content == toggled {
			c.inFlight = 1
		}
		for part := range p.partitions {
			if part == 0 || !c.short && r.IntN(2) == 0 {
				c.partitions = append(c.partitions, int32(part))
			}
		}
		if c.content == equal && r.IntN(2) == 0 {
			c.records = 1
		}
		p.clients = append(p.clients, c)
	}
	requests := 0
	for _, c := range p.clients {
		requests += c.batches * len(c.partitions)
	}
	for range r.IntN(9) {
		p.faults = append(p.faults, drawFault(r, weights, requests))
	}
	return p
}

// drawFault returns a fault that strikes a Produce request. The clients send at least so many
// requests.
func drawFault(r *rand.Rand, weights [actions]int, requests int) fault {
	total := 0
	for _, weight := range weights {
		total += weight
	}
	f := fault{moment: moment(r.IntN(int(answering) + 1)), nth: 1 + r.IntN(requests+requests/3)}
	n := r.IntN(total)
	for n >= weights[f.action] {
		n -= weights[f.action]
		f.action++
	}
	switch f.action {
	case slow:
		f.time = pick(r, 20*time.Millisecond, 300*time.Millisecond, 1500*time.Millisecond, 3*time.Second)
	case refuse:
		f.moment, f.code = taken, pick(r, int16(codeNotLeader), codeNotEnoughReplicas, codeTimedOut)
	case failAfter:
		f.moment, f.code = appended, pick(r, int16(codeTimedOut), codeNotEnoughAfter, codeNotLeader)
	case restartBroker:
		f.time, f.forget = pick(r, 50*time.Millisecond, 500*time.Millisecond, 3*time.Second, 8*time.Second), r.IntN(2) == 0
	case killProxy, drainProxy:
		f.time = pick(r, time.Millisecond, 200*time.Millisecond, 2*time.Second)
	case stallStore, restartStore, emptyStore:
		f.time = pick(r, 30*time.Millisecond, 500*time.Millisecond, 2500*time.Millisecond, 6*time.Second)
	}
	return f
}

func pick[T any](r *rand.Rand, among ...T) T { return among[r.IntN(len(among))] }

func (c clientPlan) String() string {
	kind := "without a producer id"
	if c.idempotent {
		kind = "with a producer id"
	}
	s := fmt.Sprintf("client %d, client id %s, %s: Produce v%d, %d in flight, %d batches of up to %d records for each of the partitions %v, %s values, %s timestamps, timeout %v, up to %v between batches",
		c.id, c.clientID(), kind, c.version, c.inFlight, c.batches, c.records, c.partitions,
		[...]string{"unique", "equal", "toggled"}[c.content], [...]string{"rising", "equal", "no", "current"}[c.times], c.timeout, c.think)
	for _, more := range []struct {
		is   bool
		text string
	}{
		{c.newTimes, "retries have later timestamps"},
		{c.wide, "one request for all partitions"},
		{c.short, "a new process for each message"},
		{c.hasty, "sometimes closes before the answer"},
		{c.resets, "closes with a reset"},
		{c.noAcks, "acks=0"},
		{c.tries > 0, fmt.Sprintf("gives up after %d tries", c.tries)},
		{c.ids != noIDs, idNames[c.ids]},
		{c.withoutID > 0, fmt.Sprintf("%d%% of its records have no key", c.withoutID)},
		{c.variants > 0, fmt.Sprintf("%d%% are tombstones, new deliveries or invalid", c.variants)},
		{c.site > 0, fmt.Sprintf("begins at site %d", c.site)},
		{c.begins > 0, fmt.Sprintf("begins after %v", c.begins)},
		{c.roams, "moves between sites"},
	} {
		if more.is {
			s += ", " + more.text
		}
	}
	return s
}

func (p plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %d brokers, %d partitions, UPSTREAM_GIVE_UP=%v, DEDUP_IDLE=%v, STATE_DIR set: %v\n", p.seed, p.brokers, p.partitions, p.giveUp, p.idle, p.journal)
	if p.ids.place != nowhere {
		fmt.Fprintf(&b, "  %v\n", p.ids)
	}
	if p.ids.place == inStore {
		fmt.Fprintf(&b, "  the store has MSETEX: %v\n", p.hasMSETEX())
	}
	for _, c := range p.clients {
		fmt.Fprintf(&b, "  %v\n", c)
	}
	if len(p.streams) > 0 {
		fmt.Fprintf(&b, "  %v\n", p.setting)
	}
	for _, c := range p.streams {
		fmt.Fprintf(&b, "  %v\n", c)
	}
	for _, f := range p.faults {
		fmt.Fprintf(&b, "  %v\n", f)
	}
	return b.String()
}
