package pods

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// stage is where one case plays: a namespace, and Kafka.
type stage struct {
	space
	kafka *kafka.Cluster
}

func newStage(t *testing.T, name string) *stage {
	return &stage{newSpace(t, "oncegate-"+name), brokers.Get(t)}
}

// producer is a workload with its own topic, and its own way to Kafka.
type producer struct {
	workload
	*stage
	topic string
	plan  *faults.Plan
	link  *faults.Proxy

	mu      sync.Mutex
	told    map[string]map[string]int // sent, acked or failed → value → how often
	acks    int
	started int // applications that have connected
	running int
}

// control returns a producer that goes straight to Kafka. args are flags of the application.
func (s *stage) control(t *testing.T, name string, args ...string) *producer {
	t.Helper()
	p := &producer{stage: s, topic: string(s.space) + "-" + name, plan: new(faults.Plan)}
	p.told = map[string]map[string]int{"sent": {}, "acked": {}, "failed": {}}
	s.kafka.CreateTopic(t, p.topic, 3, nil)
	p.connect(t, net.JoinHostPort(host, "0"))
	reports, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	check(t, err)
	t.Cleanup(func() { reports.Close() })
	go p.listen(t.Context(), reports)
	p.workload = workload{
		name: name, bootstrap: p.link.Addr(), annotations: object{}, spec: object{},
		// Without a request, a pod gets next to no time on a busy node.
		resources: object{"requests": object{"cpu": "25m"}},
		args:      append(args, "-topic", p.topic, "-report", reports.Addr().String()),
	}
	return p
}

// protected returns a producer with a sidecar.
func (s *stage) protected(t *testing.T, name string, args ...string) *producer {
	t.Helper()
	p := s.control(t, name, args...)
	p.annotations = object{"oncegate.io/inject": "true", "oncegate.io/bootstrap-env": "true", "oncegate.io/upstream-brokers": p.link.Addr()}
	return p
}

// connect opens the producer's way to Kafka at an address.
func (p *producer) connect(t *testing.T, address string) {
	t.Helper()
	link, err := faults.Listen(address, p.kafka.Bootstrap()[0], p.plan)
	check(t, err)
	link.Advertise = true
	link.Addr()
	t.Cleanup(link.Close)
	p.link = link
}

// listen reads what the applications tell. When ctx ends, it hangs up, and they exit.
func (p *producer) listen(ctx context.Context, reports net.Listener) {
	for {
		conn, err := reports.Accept()
		if err != nil {
			return
		}
		p.locked(func() { p.started++; p.running++ })
		context.AfterFunc(ctx, func() { conn.Close() })
		go p.read(conn)
	}
}

func (p *producer) read(conn net.Conn) {
	defer conn.Close()
	defer p.locked(func() { p.running-- })
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		what, value, _ := strings.Cut(lines.Text(), " ")
		p.locked(func() {
			p.told[what][value]++
			if what == "acked" {
				p.acks++
			}
		})
	}
}

func (p *producer) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// number reads one of the producer's counters.
func (p *producer) number(counter *int) (n int) {
	p.locked(func() { n = *counter })
	return n
}

// waiting returns how many messages have been sent, and not acknowledged.
func (p *producer) waiting() (n int) {
	p.locked(func() {
		for _, sent := range p.told["sent"] {
			n += sent
		}
		n -= p.acks
	})
	return n
}

// awaitFlow waits until further messages have been acknowledged.
func (p *producer) awaitFlow(t *testing.T) {
	t.Helper()
	before := p.number(&p.acks)
	until(t, "messages of "+p.name+" flow", func() bool { return p.number(&p.acks) >= before+10 })
}

// loseAnswers loses three of Kafka's answers to each producer, and waits until messages flow again.
func loseAnswers(t *testing.T, all ...*producer) {
	t.Helper()
	// One at a time: a second fault could be meant for a connection that the first one ends.
	for range 3 {
		lost := make([]int, len(all))
		for i, p := range all {
			lost[i] = p.plan.Count()
			p.plan.Next(faults.LoseAck)
		}
		for i, p := range all {
			until(t, "an answer to "+p.name+" is lost", func() bool { return p.plan.Count() > lost[i] })
		}
	}
	for _, p := range all {
		p.awaitFlow(t)
	}
}

// deploy creates a Deployment for each producer, and waits until their messages flow.
func deploy(t *testing.T, replicas int, all ...*producer) {
	t.Helper()
	for _, p := range all {
		must(t, p.create(deployment(p.workload, replicas)))
	}
	for _, p := range all {
		p.awaitRollout(t, p.name)
		p.awaitFlow(t)
	}
}

// end removes the producers' Deployments, and waits until their pods have gone.
func end(t *testing.T, all ...*producer) {
	t.Helper()
	for _, p := range all {
		must(t, p.kubectl("delete", "deployment", p.name))
	}
	for _, p := range all {
		until(t, "the pods of "+p.name+" have gone", func() bool { return p.pods(t, ".metadata.name") == "" })
	}
}

// pods returns a field of the producer's pods.
func (p *producer) pods(t *testing.T, field string) string {
	t.Helper()
	return p.get(t, "{.items[*]"+field+"}", "pods", "--selector", "app="+p.name)
}

// sidecars returns a field of the state of their sidecars.
func (p *producer) sidecars(t *testing.T, field string) string {
	t.Helper()
	return p.pods(t, `.status.initContainerStatuses[?(@.name=="oncegate")]`+field)
}

// mortal lets kill reach the sidecar.
func (p *producer) mortal() *producer {
	p.spec["shareProcessNamespace"] = true
	return p
}

// kill sends SIGKILL to the sidecar of one of the producer's pods.
func (p *producer) kill(t *testing.T) {
	t.Helper()
	pod := strings.Fields(p.pods(t, ".metadata.name"))[0]
	must(t, p.kubectl("exec", pod, "-c", "app", "--", "/program", "kill"))
}

// tally compares what the applications were told with what Kafka has, for each value.
type tally struct {
	sent, acked, failed, stored int
	lost                        int // successes without a copy
	twice                       int // copies that nobody has sent
	repeated                    int // copies of a value besides its first
	missing                     int // values with a success and no copy
}

// count returns the tally of a producer whose applications are ending.
func (p *producer) count(t *testing.T) (sum tally) {
	t.Helper()
	until(t, "the applications of "+p.name+" have ended", func() bool { return p.number(&p.running) == 0 })
	stored := p.stored(t)
	p.locked(func() {
		for value, sent := range p.told["sent"] {
			acked, copies := p.told["acked"][value], stored[value]
			sum.sent += sent
			sum.acked += acked
			sum.failed += p.told["failed"][value]
			sum.stored += copies
			sum.lost += max(0, acked-copies)
			sum.twice += max(0, copies-sent)
			sum.repeated += max(0, copies-1)
			if acked > 0 && copies == 0 {
				sum.missing++
			}
			delete(stored, value)
		}
	})
	if len(stored) > 0 {
		t.Errorf("%s: Kafka has values that nobody has sent: %v", p.name, stored)
	}
	t.Logf("%s: %v; %d answers of Kafka were lost", p.name, sum, p.plan.Count())
	return sum
}

func (s tally) String() string {
	return fmt.Sprintf("%d sent, %d acknowledged, %d failed, %d stored", s.sent, s.acked, s.failed, s.stored)
}

// stored returns how often the topic has each value.
func (p *producer) stored(t *testing.T) map[string]int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	p.kafka.AwaitStored(t, p.topic)
	ends, err := p.kafka.Admin().ListEndOffsets(ctx, p.topic)
	check(t, err)
	check(t, ends.Error())
	left := 0
	for _, end := range ends[p.topic] {
		left += int(end.Offset)
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(p.kafka.Bootstrap()...), kgo.ConsumeTopics(p.topic))
	check(t, err)
	defer reader.Close()
	values := make(map[string]int)
	for left > 0 {
		fetches := reader.PollFetches(ctx)
		check(t, fetches.Err())
		for _, r := range fetches.Records() {
			values[string(r.Value)]++
			left--
		}
	}
	return values
}

// expectOnce fails unless each message was acknowledged, and is stored once.
func (p *producer) expectOnce(t *testing.T) {
	t.Helper()
	if sum := p.count(t); sum.sent == 0 || sum.acked != sum.sent || sum.lost > 0 || sum.twice > 0 {
		t.Errorf("%s: %v; %d are lost, %d are stored twice", p.name, sum, sum.lost, sum.twice)
	}
}

// expectDuplicates fails unless the faults have done harm to a control.
func (p *producer) expectDuplicates(t *testing.T) {
	t.Helper()
	if p.count(t).twice == 0 {
		t.Errorf("%s has no duplicates, so the case proves nothing", p.name)
	}
}
