package chaos

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/audited"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// reordering are libraries with several requests in flight. Without idempotence, an error changes their order.
var reordering = []clients.Library{clients.Java, clients.Librdkafka, clients.Sarama, clients.KafkaPython}

// Under a rule, things that happen every week are only a delay. The control is an Oncegate that waits for just a second.
func TestHiccups_Alone(t *testing.T) {
	tier.SkipUnlessNamed(t)
	kafka.RequireTools(t, missing())
	cluster := kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1})
	cluster.CreateTopic(t, "skipped", 1, map[string]string{"message.timestamp.type": "LogAppendTime"})

	t.Run("restart", func(t *testing.T) {
		store := redis.Start(t, "--appendonly", "yes")
		payThrough(t, cluster, "redis://"+store.Addr, func() {
			store.Kill()
			time.Sleep(5 * time.Second)
			store.Restart(t)
		})
	})
	t.Run("failover", func(t *testing.T) {
		master, replica := redis.Start(t), redis.Start(t)
		replica.Follow(t, master)
		sentinel := redis.StartSentinel(t, master, "")
		sentinel.Do(t, "sentinel", "set", "main", "down-after-milliseconds", 3000)
		sentinel.Await(t, "master-link-status ok", "sentinel", "replicas", "main")
		payThrough(t, cluster, "redis://"+sentinel.Addr+"?master=main", func() {
			master.Kill()
			replica.AwaitMaster(t)
		})
	})
	t.Run("network", func(t *testing.T) {
		store := redis.Start(t)
		var rules [][]string
		for _, addr := range append(cluster.Bootstrap(), store.Addr) {
			_, port, _ := net.SplitHostPort(addr)
			rules = append(rules, []string{"-p", "tcp", "--sport", port}, []string{"-p", "tcp", "--dport", port})
		}
		g := payThrough(t, cluster, "redis://"+store.Addr, func() {
			dropPackets(t, rules)
			time.Sleep(3 * time.Second)
			dropNothing(t)
		})
		if log := g.Log(t); strings.Contains(log, "the shared store has lost") {
			t.Errorf("a healthy store is said to have lost data:\n%s", log)
		}
	})
}

// payThrough lets each library write one record key through a fault, and judges the result. It returns the Oncegate that is no control.
func payThrough(t *testing.T, cluster *kafka.Cluster, store string, fault func()) *gate.Gate {
	prefix := strings.ReplaceAll(t.Name(), "/", "-")
	start := func(side string, more ...string) (g *gate.Gate, all []*hotProducer) {
		for _, l := range reordering {
			all = append(all, &hotProducer{library: l, topic: prefix + "-" + side + "-" + l.Name})
			cluster.CreateTopic(t, all[len(all)-1].topic, 1, nil)
		}
		rule := fmt.Sprintf("IDEMPOTENCY_KEYS=%s-%s-* content enforce window=1h dead-letter=skipped", prefix, side)
		g = gate.Start(t, binary, cluster.Bootstrap(), "127.0.0.1", append(more, rule, "IDEMPOTENCY_STORE="+store, "LOG_LEVEL=info")...)
		for _, p := range all {
			p.start(t, g)
		}
		return g, all
	}
	g, payers := start("rule")
	control, controls := start("control", "UPSTREAM_GIVE_UP=1s")
	everybody := append(controls, payers...)
	each(everybody, (*hotProducer).awaitProgress)
	errorsBefore := errorsOf(t, control)

	// A short fault misses the control if all its batches are on their way to Kafka just then.
	for tries := 0; tries == 0 || tries < 5 && errorsOf(t, control) == errorsBefore; tries++ {
		fault()
		each(everybody, (*hotProducer).awaitProgress)
	}
	each(everybody, (*hotProducer).stop)

	for _, p := range payers {
		if got := p.result(t, cluster); got != (hotResult{}) {
			t.Errorf("%s, of %d messages: %+v", p.library.Name, p.sent.Load(), got)
		}
	}
	for _, p := range controls {
		t.Logf("the control of %s, of %d messages: %+v", p.library.Name, p.sent.Load(), p.result(t, cluster))
	}
	if own, theirs := errorsOf(t, g), errorsOf(t, control)-errorsBefore; own > 0 || theirs == 0 {
		t.Errorf("%d batches have got an error, and %d of the control", own, theirs)
	}
	wait.Until(t, "the verdict is Protected", func() bool { return g.Metric(t, `oncegate_verdict{level="protected"}`) == 1 })
	return g
}

// errorsOf returns how many batches have got an error from an Oncegate.
func errorsOf(t *testing.T, g *gate.Gate) (sum int) {
	for line := range strings.Lines(g.Page(t, "/metrics")) {
		if strings.HasPrefix(line, "oncegate_errors_total{") {
			count, _ := strconv.Atoi(strings.TrimSpace(line[strings.LastIndex(line, " "):]))
			sum += count
		}
	}
	return sum
}

// hotProducer has no idempotence, and sends 100 numbered messages a second with one record key.
type hotProducer struct {
	library clients.Library
	topic   string
	t       *testing.T

	sent, acked atomic.Int64
	isStopped   atomic.Bool
	ended       chan error
}

func (p *hotProducer) start(t *testing.T, g *gate.Gate) {
	job := clients.Job{Bootstrap: []string{g.Bootstrap()}, Topic: p.topic, Client: p.topic}
	program, err := p.library.WithKey("account").Start(t.Context(), job, func(a clients.Answer) {
		if a.Err == nil {
			p.acked.Add(1)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	p.t, p.ended = t, make(chan error, 1)
	go func() {
		for !p.isStopped.Load() && program.Send(0, "payment", p.sent.Load()) == nil { // Close says why it has failed
			p.sent.Add(1)
			time.Sleep(10 * time.Millisecond)
		}
		p.ended <- program.Close()
	}()
}

// awaitProgress waits until the messages of the next second are acknowledged, too.
func (p *hotProducer) awaitProgress() {
	if enough := p.sent.Load() + 100; !wait.For(wait.Limit, func() bool { return p.acked.Load() >= enough }) {
		p.t.Errorf("%s: %d of %d messages are acknowledged", p.topic, p.acked.Load(), p.sent.Load())
	}
}

func (p *hotProducer) stop() {
	p.isStopped.Store(true)
	if err := <-p.ended; err != nil {
		p.t.Error(err)
	}
}

// hotResult counts messages.
type hotResult struct{ Failed, Missing, Twice, Reordered int64 }

func (p *hotProducer) result(t *testing.T, cluster *kafka.Cluster) hotResult {
	cluster.AwaitStored(t, p.topic)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	r := hotResult{Failed: p.sent.Load() - p.acked.Load()}
	isStored, newest := make(map[int64]bool), int64(-1)
	for _, e := range audited.ReadAll(t, audited.Open(t, client, p.topic, audit.Selection{})) {
		var n int64
		if _, err := fmt.Sscanf(string(e.Value), "payment:%d", &n); err != nil || string(e.Key) != "account" {
			t.Fatalf("%s has %q = %q", p.topic, e.Key, e.Value)
		}
		if isStored[n] {
			r.Twice++
		} else if n < newest {
			r.Reordered++
		}
		isStored[n], newest = true, max(newest, n)
	}
	r.Missing = p.sent.Load() - int64(len(isStored))
	return r
}
