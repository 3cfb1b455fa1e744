package chaos

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// world is Kafka, with two Oncegates in front of it and a fault proxy on every hop.
type world struct {
	cluster *kafka.Cluster
	gates   [gates]*gate.Gate
	near    [gates]map[int32]*faults.Proxy // from clients to Oncegate, by broker; 0: the bootstrap listener
	far     map[int32]*faults.Proxy        // from the Oncegates to Kafka, by broker
	state   string                         // the folder of onceGate's journal
	ambush  atomic.Pointer[ambush]
	arrived kafka.Successes
	ran     map[string]uint64 // how often each run has begun; a repeat makes other random choices
	// emulated means that Kafka gets no producer ids, and onceGate checks the sequences itself. Then
	// it has only one request in flight for each partition, so that answers take longer.
	emulated bool
}

// stamps holds the setting in which the gates differ.
var stamps = [gates]string{plainGate: "STAMP=off", onceGate: "STAMP=on"}

// noIdempotence is the setting of an emulated world.
const noIdempotence = "UPSTREAM_IDEMPOTENCE=none"

// clusterOptions returns options with which Kafka soon notices dead brokers.
func clusterOptions() kafka.Options {
	return kafka.Options{Version: kafka.V44, Brokers: 3, Config: map[string]string{
		"broker.session.timeout.ms":    "2000",
		"broker.heartbeat.interval.ms": "300",
		"replica.lag.time.max.ms":      "4000",
	}}
}

// build starts the proxies and the Oncegates in front of a cluster. settings are additional
// settings for both Oncegates.
func build(t *testing.T, c *kafka.Cluster, settings ...string) *world {
	t.Helper()
	w := &world{cluster: c, ran: make(map[string]uint64), far: make(map[int32]*faults.Proxy), emulated: slices.Contains(settings, noIdempotence)}
	for _, b := range c.Brokers() {
		w.far[b.ID] = w.listen(t, b.Port(kafka.Faulty), ackLag, b.ID, askedFar)
	}
	for g, stamp := range stamps {
		w.state = filepath.Join(t.TempDir(), "state") // onceGate is the last
		env := append([]string{stamp, "LOG_LEVEL=info", "STATE_DIR=" + w.state}, gateTimeouts...)
		w.gates[g] = startGate(t, c.FaultyBootstrap(), kafka.FaultyHost, append(env, settings...)...)
		w.near[g] = map[int32]*faults.Proxy{0: w.listen(t, w.gates[g].Port, "", 0, askedNear)}
		for _, b := range c.Brokers() {
			w.near[g][b.ID] = w.listen(t, w.gates[g].Port+1+int(b.ID), "", b.ID, askedNear)
		}
	}
	return w
}

// listen starts a fault proxy in front of a port. first is the moment of a request when it
// arrives at the proxy.
func (w *world) listen(t *testing.T, port int, plan string, broker int32, first moment) *faults.Proxy {
	t.Helper()
	p := kafka.Plan(t, plan)
	p.Watch = func(at faults.Passage) {
		if a := w.ambush.Load(); a != nil {
			a.passes(at.ClientID, broker, momentOf(first, at.Moment))
		}
	}
	if first == askedNear {
		p.Received = w.arrived.Add
	}
	proxy, err := faults.Listen(fmt.Sprintf("%s:%d", kafka.FaultyHost, port), fmt.Sprintf("127.0.0.1:%d", port), p)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Close)
	return proxy
}

// bootstrap returns the bootstrap address for the clients of a gate.
func (w *world) bootstrap(g int) string {
	return fmt.Sprintf("%s:%d", kafka.FaultyHost, w.gates[g].Port)
}

// nearOf returns the proxies between clients and the Oncegates for one broker.
func (w *world) nearOf(broker int32) []*faults.Proxy {
	return []*faults.Proxy{w.near[plainGate][broker], w.near[onceGate][broker]}
}

func (w *world) allNear() (all []*faults.Proxy) {
	for _, g := range w.near {
		for _, p := range g {
			all = append(all, p)
		}
	}
	return all
}

func (w *world) allFar() (all []*faults.Proxy) {
	for _, p := range w.far {
		all = append(all, p)
	}
	return all
}

// heal repairs what a strike has left behind: pauses, lags, dropped packets, stopped
// processes, and leaders that are not the preferred ones.
func (w *world) heal(t *testing.T, topic string) {
	t.Helper()
	for _, p := range append(w.allNear(), w.allFar()...) {
		p.Resume()
		p.SetLag(0)
	}
	for _, g := range w.gates {
		g.Signal(sigCont)
	}
	dropNothing(t)
	if err := w.cluster.Heal(); err != nil {
		t.Fatal(err)
	}
	w.balance(t, topic)
}

// awaitNoClients fails if an Oncegate keeps connections whose clients have gone. They would pile up,
// and hold up its shutdown.
func (w *world) awaitNoClients(t *testing.T) {
	t.Helper()
	for _, p := range w.allNear() {
		p.CutAll() // a half-open one hides its client's end
	}
	for i, g := range w.gates {
		left := 0
		if !wait.For(wait.Limit, func() bool { left = g.Metric(t, "oncegate_connections"); return left == 0 }) {
			t.Errorf("the Oncegate with %s keeps %d connections, %v after their clients have gone", stamps[i], left, wait.Limit)
			g.Kill() // or the next runs would fail, too
			g.Restart(t)
		}
	}
}

// balance gives every partition back to its preferred leader, so that every
// broker leads one.
func (w *world) balance(t *testing.T, topic string) {
	t.Helper()
	w.cluster.AwaitInSync(t, topic)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var set kadm.TopicsSet
	for p := range int32(partitions) {
		set.Add(topic, p)
	}
	if _, err := w.cluster.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, set); err != nil {
		t.Logf("electing the preferred leaders: %v", err)
	}
}

// controller returns the broker that is the active controller.
func (w *world) controller(t *testing.T) int32 {
	t.Helper()
	for range 100 {
		req := kmsg.NewPtrDescribeQuorumRequest()
		topic := kmsg.NewDescribeQuorumRequestTopic()
		topic.Topic = "__cluster_metadata"
		topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
		req.Topics = append(req.Topics, topic)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		r, err := w.cluster.Request(ctx, req)
		cancel()
		if err == nil {
			if q := r.(*kmsg.DescribeQuorumResponse); len(q.Topics) == 1 && q.Topics[0].Partitions[0].LeaderID > 0 {
				return q.Topics[0].Partitions[0].LeaderID
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatal("no broker knows the active controller")
	return 0
}

// ambush waits until every lane has a Produce request at one moment at one broker, and
// holds these requests.
type ambush struct {
	broker int32
	at     moment
	oneOf  []string // lanes of which only one can come

	mu      sync.Mutex
	waiting map[string]bool // lanes that have not come yet
	all     chan struct{}   // closed when all have come
	release chan struct{}
}

func newAmbush(broker int32, at moment, lanes []*run) *ambush {
	a := &ambush{broker: broker, at: at, waiting: make(map[string]bool), all: make(chan struct{}), release: make(chan struct{})}
	for _, l := range lanes {
		if !l.done.Load() {
			a.waiting[l.name] = true
		}
	}
	return a
}

func (a *ambush) passes(lane string, broker int32, at moment) {
	if broker != a.broker || at != a.at {
		return
	}
	a.mu.Lock()
	wanted := a.waiting[lane]
	delete(a.waiting, lane)
	if wanted && slices.Contains(a.oneOf, lane) {
		maps.DeleteFunc(a.waiting, func(other string, _ bool) bool { return slices.Contains(a.oneOf, other) })
	}
	if wanted && len(a.waiting) == 0 {
		close(a.all)
	}
	a.mu.Unlock()
	if !wanted {
		return
	}
	var enough <-chan time.Time
	if at == beforeClientAnswer {
		// The client's side has acknowledged this answer. If the client gave up now and
		// sent again, its retry would look like a new, equal message.
		enough = time.After(responseTimeout / 2)
	}
	select {
	case <-a.release:
	case <-enough:
	}
}

// missing returns the number of lanes that have not come.
func (a *ambush) missing() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.waiting)
}
