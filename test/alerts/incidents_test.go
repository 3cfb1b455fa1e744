package alerts

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/figures"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// The incidents that expect a page are the controls of those that expect none.
var incidents = map[string]func(*app){
	"quiet":       quiet,
	"dead":        deadSidecar,
	"vanished":    gatewayHasNoAddress,
	"blip":        storeRestarts,
	"store-down":  storeIsDown,
	"kafka-down":  kafkaIsDown,
	"nearly-full": storeIsNearlyFull,
	"full":        storeIsFull,
	"conflict":    conflictIsDecided,
	"unprotected": clientWantsNoAnswer,
	"restart":     sidecarRestarts,
	"far":         kafkaIsFar,
	"rollout":     rollout,
	"observe":     ruleObserves,
	"backlog":     backlogMoves,
	"deleted":     topicIsDeleted,
	"no-letters":  trialLacksDeadLetters,
}

func TestIncidents(t *testing.T) {
	p := startPrometheus(t)
	shared := startKafka(t, true)
	var playing sync.WaitGroup
	var played, paged atomic.Int64
	for name, play := range incidents {
		playing.Go(func() { // t.Parallel would play only as many at once as there are cores
			t.Run(name, func(t *testing.T) {
				cluster := shared
				if name == "kafka-down" {
					cluster = startKafka(t, false)
				}
				a := newApp(t, p, cluster, name)
				play(a)
				a.judge()
				played.Add(1)
				paged.Add(int64(len(a.expected)))
			})
		})
	}
	playing.Wait()
	if played.Load() == int64(len(incidents)) { // otherwise some panels have no data
		queries := checkDashboard(t, p)
		figures.Printf("%d incidents with %d pods each, %d pages; %d queries of the dashboard", played.Load(), podCount, paged.Load(), queries)
	}
}

func startKafka(t *testing.T, isSteady bool) *kafka.Cluster {
	return kafka.Start(t, kafka.Options{Version: kafka.Chosen(), Brokers: 1, Steady: isSteady})
}

// checkDashboard runs each query, and returns their number. No injector runs here, so its queries must only be valid.
func checkDashboard(t *testing.T, p *prometheus) (queries int) {
	for _, panel := range p.panels {
		for _, target := range panel.Targets {
			queries++
			if !p.everHadData(t, asGrafana(target.Expr, ".*")) && !strings.Contains(target.Expr, "oncegate_injector_") {
				t.Errorf("the panel %q never had data for %s", panel.Title, target.Expr)
			}
		}
	}
	return queries
}

func quiet(a *app) {
	a.start()
	time.Sleep(firesWithin)
	a.expectPanel("Is it protected?", "0")
	a.expectPanel("Do writes succeed?", "0")
	a.expectPanel("Is a message waiting?", "0")
	a.expectPanel("Kafka answers", "1")
}

func deadSidecar(a *app) {
	a.start()
	a.pods[0].Kill()
	a.expect(pages{"OncegateDown": 1})
	a.expectPanel("Oncegates down", "1")
	a.expectPanel("Is it protected?", "1")
	a.expectPanel("Do writes succeed?", "1")
	a.pods[0].Restart(a.T)
	a.expectEnd()
}

// Prometheus has no target for a pod that waits for a node.
func gatewayHasNoAddress(a *app) {
	a.job = gatewayJob
	a.start()
	for _, p := range a.pods {
		a.prometheus.list(a.T, a.job, a.name, p.name, "")
	}
	a.expect(pages{"OncegateDown": 0})
	for _, p := range a.pods {
		a.prometheus.list(a.T, a.job, a.name, p.name, p.Admin)
	}
	a.expectEnd()
}

func storeRestarts(a *app) {
	a.start()
	a.store.Terminate(wait.Limit)
	time.Sleep(2 * time.Second)
	a.store.Restart(a.T)
	time.Sleep(firesWithin)
	if !a.hasSeen("oncegate_keys_store_errors_total", "") {
		a.Error("no pod has noticed the restart")
	}
	a.expectNever("OncegateKeyStoreFails")
}

func storeIsDown(a *app) {
	a.start()
	a.store.Terminate(wait.Limit)
	a.expect(pages{"OncegateWritesFail": podCount})
	a.expectPanel("Do writes succeed?", fmt.Sprint(podCount))
	a.await("the detail fires, too", time.Minute, func() bool { return a.hasSeen("ALERTS", `alertname="OncegateKeyStoreFails", alertstate="firing"`) })
	a.await("the detail takes another route", time.Minute, func() bool {
		return slices.Contains(a.prometheus.manager.got("others", a.name), "OncegateKeyStoreFails")
	})
	a.store.Restart(a.T)
	a.expectEnd()
	for _, code := range []string{"REQUEST_TIMED_OUT", "LEADER_NOT_AVAILABLE"} { // as the runbook says
		if !a.hasSeen("oncegate_errors_total", fmt.Sprintf("code=%q", code)) {
			a.Errorf("no client has got %s", code)
		}
	}
}

func kafkaIsDown(a *app) {
	a.start()
	a.cluster.Broker(1).Kill()
	a.expect(pages{"OncegateWritesFail": podCount})
	a.expectPanel("Kafka answers", "0")
	must(a, a.cluster.Broker(1).Start())
	a.expectEnd()
	time.Sleep(time.Minute) // nothing else may follow
}

// fillStore sets maxmemory so that the store uses about this share of it.
func (a *app) fillStore(share float64) {
	a.store.Do(a.T, "setrange", "ballast", 20<<20, "x")
	_, rest, _ := strings.Cut(a.store.Do(a.T, "info", "memory"), "used_memory:")
	var used float64
	_, err := fmt.Sscan(rest, &used)
	must(a, err)
	a.store.Do(a.T, "config", "set", "maxmemory", int64(used/share))
}

func storeIsNearlyFull(a *app) {
	a.start()
	a.fillStore(0.87)
	a.expect(pages{"OncegateRunningOut": podCount})
	a.store.Do(a.T, "config", "set", "maxmemory", "200mb")
	a.expectEnd()
}

func storeIsFull(a *app) {
	a.start()
	a.fillStore(1.2)
	a.expect(pages{"OncegateRunningOut": podCount, "OncegateWritesFail": podCount})
	a.expectPanel("Is the store filling up?", "1")
	a.store.Do(a.T, "config", "set", "maxmemory", "200mb")
	a.expectEnd()
}

// The pod that has skipped the conflict is then replaced, as when its sender is mended.
func conflictIsDecided(a *app) {
	a.start()
	must(a, a.pods[0].client.ProduceSync(a.Context(), payment(1, 9900)).FirstErr())
	a.expect(pages{"OncegateMessagesMayBeLost": podCount})
	a.expectPanel("Is a message waiting?", "1")
	a.run("restore", "--topic", a.name, "--conflicts")
	a.expectEnd()
	a.replace(0)
	time.Sleep(90 * time.Second)
	a.expectNever("OncegateKeysReused")
}

func (a *app) replace(n int) {
	old := a.pods[n]
	a.pods[n] = a.newPod()
	a.remove(old)
}

func clientWantsNoAnswer(a *app) {
	a.start()
	c := a.newClient(a.pods[0], kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	stop := a.keepPaying(c, 500*time.Millisecond)
	a.expect(pages{"OncegatePodsNotProtected": 1})
	a.expectPanel("Is it protected?", "1")
	stop()
	c.Close()
	a.expectEnd()
}

// far leads to the shared broker. A Distance needs the broker's FAULTY port, so there can be only one.
var far struct {
	sync.Once
	kafka.Distance
	addr string
	err  error
}

func (a *app) moveKafkaAway() {
	far.Do(func() {
		far.Set(150 * time.Millisecond)
		far.addr, far.err = far.Serve(a.cluster.Broker(1).Port(kafka.Faulty))
	})
	must(a, far.err)
	a.upstream = []string{far.addr}
}

// A scrape seldom falls into a start. So the test also asks by itself.
func sidecarRestarts(a *app) {
	a.moveKafkaAway()
	a.start()
	p := a.pods[0]
	const whole = "\noncegate_keys_window_seconds 86400\n"
	a.await("the window is whole", wait.Limit, func() bool { return strings.Contains(p.Page(a.T, "/metrics"), whole) })
	p.Terminate(wait.Limit)
	p.Restart(a.T)
	wait.Until(a.T, "the window is whole again", func() bool {
		metrics := p.Page(a.T, "/metrics")
		if strings.Contains(metrics, "\noncegate_keys_window_seconds ") && !strings.Contains(metrics, whole) {
			a.Fatal("the window has shrunk")
		}
		return strings.Contains(metrics, whole)
	})
	time.Sleep(firesWithin)
	a.expectNever("OncegateKeysLost")
}

func kafkaIsFar(a *app) {
	a.moveKafkaAway()
	a.start()
	time.Sleep(firesWithin)
	if !a.hasSeen("oncegate_dead_letters_total", `result="written"`) {
		a.Error("no dead letter was written")
	}
}

// For three minutes, some pod is always ending. The last one is a Job.
func rollout(a *app) {
	a.start()
	for n := range podCount {
		a.replace(n)
	}
	job := a.newPod()
	a.awaitPayments()
	a.remove(job)
	time.Sleep(time.Minute)
}

// The rule sees repeats and a conflict, and then loses its store.
func ruleObserves(a *app) {
	a.mode = "observe"
	a.start()
	must(a, a.pods[0].client.ProduceSync(a.Context(), payment(-1, 1250), payment(-1, 9900)).FirstErr())
	a.store.Terminate(wait.Limit)
	time.Sleep(firesWithin)
	if !a.hasSeen("ALERTS", `alertname="OncegateNotProtected", alertstate="firing"`) {
		a.Error("the verdict has not changed")
	}
}

// Nobody has created the dead-letter topic yet.
func trialLacksDeadLetters(a *app) {
	a.mode, a.letters = "observe", a.name+"-missing"
	a.start()
	time.Sleep(firesWithin)
	if state := a.pods[0].Page(a.T, "/api/state"); !strings.Contains(state, "dead letters can't be written") {
		a.Errorf("the page does not name the topic: %s", state)
	}
	a.expectPanel("Do writes succeed?", "0")
}

// The client learns from Metadata that its topic is gone. The topic has no rule, or its messages would count as lost.
func topicIsDeleted(a *app) {
	a.start()
	topic := a.name + "-mails"
	a.cluster.CreateTopic(a.T, topic, 1, nil)
	c, err := kgo.NewClient(kgo.SeedBrokers(a.pods[0].Bootstrap()), kgo.DefaultProduceTopic(topic), kgo.ClientID("mail"))
	must(a, err)
	a.Cleanup(c.Close)
	must(a, c.ProduceSync(a.Context(), payment(0, 1250)).FirstErr())
	a.keepPaying(c, 500*time.Millisecond)
	a.cluster.DeleteTopic(a.T, topic)
	a.expect(pages{"OncegateWritesFail": 1})
	a.expectPanel("Do writes succeed?", "1")
	a.cluster.CreateTopic(a.T, topic, 1, nil)
	c.PurgeTopicsFromClient(topic) // franz-go keeps the old topic's id
	a.expectEnd()
}

// The store answers slowly, and no client times out. The test asks for the verdict more often than Prometheus.
func backlogMoves(a *app) {
	a.storeAddr = redis.Limit(a.T, a.store.Addr, 1500).Addr
	// A pod's own client waits behind the backlog, too, and that can take longer than its usual 20 seconds.
	a.clientOptions = []kgo.Opt{kgo.RequestTimeoutOverhead(5 * time.Minute)}
	a.start()
	for _, p := range a.pods {
		a.keepPaying(a.newClient(p, kgo.MaxBufferedRecords(3000)), 0)
	}
	hasNote := false
	for end := time.Now().Add(firesWithin); time.Now().Before(end); time.Sleep(2 * time.Second) {
		for _, p := range a.pods {
			state := p.Page(a.T, "/api/state")
			hasNote = hasNote || strings.Contains(state, "writes have waited some seconds for the shared store")
			if strings.Contains(state, `"verdict":{"level":"writes_fail"`) {
				a.Fatalf("%s says that writes fail: %s", p.name, state)
			}
		}
	}
	if !hasNote {
		a.Error("no pod has noted the backlog")
	}
}
