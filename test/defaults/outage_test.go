package defaults

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// outageLibraries adds kafka-python, which depends most on how a connection fails.
func outageLibraries() []library {
	return append(allLibraries(),
		library{Library: clients.KafkaPython, short: true},
		library{Library: clients.OldKafkaPython, short: true, reorders: true, leaderOnly: true},
	)
}

// outages is a cluster whose brokers go down and come back for all libraries at once. Each twin and each Oncegate
// has a listener of its own on each broker, so a port tells whose attempt to connect it was. A relay stands before
// the listeners of a broker. While it is closed, their ports refuse connections, like those of a dead process.
type outages struct {
	cluster   *kafka.Growing
	libraries []library
	relays    map[*kafka.Broker]*kafka.Distance
}

func startOutages(t *testing.T, libraries []library) *outages {
	o := &outages{libraries: libraries, relays: make(map[*kafka.Broker]*kafka.Distance)}
	o.cluster = kafka.StartGrowing(kafka.LogsFirst(t), kafka.Options{Version: kafka.V44, Brokers: 2, Relayed: o.listeners(), Config: map[string]string{
		// Kafka's own defaults, as in startStage.
		"broker.session.timeout.ms": "9000",
		"replica.lag.time.max.ms":   "30000",
		"num.network.threads":       "1", // for each listener
	}}, 1)
	for _, b := range o.cluster.Brokers() {
		o.relays[b] = new(kafka.Distance)
		t.Cleanup(o.relays[b].Close)
	}
	o.open(t, o.cluster.Brokers())
	return o
}

// listener returns the name of the listener of a library's twin, or of its Oncegate.
func (o *outages) listener(l library, twin bool) string {
	i := slices.IndexFunc(o.libraries, func(other library) bool { return other.Name == l.Name })
	if twin {
		return fmt.Sprint("TWIN", i)
	}
	return fmt.Sprint("GATE", i)
}

func (o *outages) listeners() (all []string) {
	for _, l := range o.libraries {
		all = append(all, o.listener(l, true), o.listener(l, false))
	}
	return all
}

// bootstrap returns the brokers' addresses for a library's twin, or for its Oncegate.
func (o *outages) bootstrap(l library, twin bool) (addrs []string) {
	for _, b := range o.cluster.Brokers() {
		addrs = append(addrs, fmt.Sprintf("%s:%d", kafka.FaultyHost, b.Port(o.listener(l, twin))))
	}
	return addrs
}

func (o *outages) open(t *testing.T, brokers []*kafka.Broker) {
	for _, b := range brokers {
		for _, name := range o.listeners() {
			_, err := o.relays[b].Serve(b.Port(name))
			must(t, err)
		}
	}
}

// newStage returns a stage with a new Oncegate for each library, and no programs yet. start is gate.Start or gate.Launch.
func (o *outages) newStage(t *testing.T, start func(testing.TB, string, []string, string, ...string) *gate.Gate) *stage {
	st := &stage{cluster: o.cluster, partitions: 1}
	for _, l := range o.libraries {
		g := start(kafka.LogsFirst(t), binary, o.bootstrap(l, false), "127.0.0.1", "LOG_LEVEL=info")
		st.pairs = append(st.pairs, &pair{library: l, gate: g})
	}
	return st
}

// createTopic creates a topic with one partition, which the first broker leads.
func (o *outages) createTopic(t *testing.T, name string) string {
	o.cluster.CreateTopicOn(t, name, 1, 2)
	return name
}

// outage is a time in which some brokers refuse connections.
type outage struct {
	*outages
	brokers  []*kafka.Broker
	attempts *attempts
	began    time.Time
}

// takeDown closes the ports of some brokers, and resets their connections. They come back when the test ends, at the latest.
func (o *outages) takeDown(t *testing.T, brokers []*kafka.Broker) (bringUp func()) {
	for _, b := range brokers {
		o.relays[b].Close()
	}
	time.Sleep(100 * time.Millisecond) // Cut would miss a connection that was accepted just now
	for _, b := range brokers {
		o.relays[b].Cut()
	}
	isDown := true
	bringUp = func() {
		if isDown {
			isDown = false
			o.open(t, brokers)
		}
	}
	t.Cleanup(bringUp)
	return bringUp
}

// watch counts the attempts to connect to brokers that are down, until compareAttempts is called.
func (o *outages) watch(t *testing.T, st *stage, brokers []*kafka.Broker) *outage {
	down := &outage{outages: o, brokers: brokers, began: time.Now()}
	var all []int
	for _, p := range st.pairs {
		twin, client, oncegate := down.ports(p)
		all = slices.Concat(all, twin, client, oncegate)
	}
	down.attempts = countAttempts(t, all)
	return down
}

// ports returns where the twin, the client behind Oncegate, and Oncegate itself try to reach the brokers that are down.
func (down *outage) ports(p *pair) (twin, client, oncegate []int) {
	if len(down.brokers) == len(down.cluster.Brokers()) {
		client = append(client, p.gate.Port)
	}
	for _, b := range down.brokers {
		twin = append(twin, b.Port(down.listener(p.library, true)))
		client = append(client, p.gate.Port+1+int(b.ID))
		oncegate = append(oncegate, b.Port(down.listener(p.library, false)))
	}
	return twin, client, oncegate
}

// tries returns how often each of those has tried so far.
func (down *outage) tries(p *pair) (twin, client, oncegate int) {
	twinPorts, clientPorts, oncegatePorts := down.ports(p)
	return down.attempts.at(twinPorts), down.attempts.at(clientPorts), down.attempts.at(oncegatePorts)
}

// compareAttempts ends the count. A patient client, such as Java's, tries each broker some times in the first second, and
// then once a second. Oncegate may try that often, and so may its client, beyond twice the attempts of the twin.
func (down *outage) compareAttempts(t *testing.T, st *stage) {
	t.Helper()
	const inFirstSecond = 10
	down.attempts.stop()
	lasted := time.Since(down.began)
	if !slices.ContainsFunc(st.pairs, func(p *pair) bool { twin, _, _ := down.tries(p); return twin > 0 }) {
		t.Error("no verdict: no twin has tried to connect")
	}
	patient := len(down.brokers) * (inFirstSecond + int(lasted.Seconds()))
	for _, p := range st.playing() {
		twin, client, oncegate := down.tries(p)
		line := fmt.Sprintf("%-16s attempts to connect in %.0f s: %d by the client behind Oncegate, %d by Oncegate, %d with Kafka alone",
			p.Name, lasted.Seconds(), client, oncegate, twin)
		allowed := 2*twin + patient
		if client == 0 { // its connection has stayed, so a writer tries in its place, and more often: an election is to be short
			allowed += 2 * patient
		}
		if client > allowed || oncegate > allowed {
			t.Errorf("%s; at most %d are allowed", line, allowed)
		} else {
			t.Log(line)
		}
	}
}
