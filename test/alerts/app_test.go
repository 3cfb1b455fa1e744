package alerts

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

const (
	podCount    = 3
	firesWithin = 4 * time.Minute // the runbook's three, and one for Oncegate to notice
	endsWithin  = 2 * time.Minute
)

// pages has the number of pods for each page.
type pages map[string]int

// app is a namespace with its topic, its Redis and the full rule. Each of its pods pays twice a second, and repeats
// each tenth payment.
type app struct {
	*testing.T
	prometheus *prometheus
	name       string
	cluster    *kafka.Cluster
	store      *redis.Server

	// An incident may change these before start.
	job           string
	upstream      []string
	storeAddr     string
	mode          string
	letters       string    // the dead-letter topic
	clientOptions []kgo.Opt // of all its clients

	pods       []*pod
	podsSoFar  int
	ids, acked atomic.Int64
	expected   pages // all that were to fire
}

type pod struct {
	*gate.Gate
	name   string
	client *kgo.Client
	stop   func() // ends its application
}

func newApp(t *testing.T, p *prometheus, cluster *kafka.Cluster, name string) *app {
	store := redis.Start(t, "--appendonly", "yes", "--maxmemory", "200mb")
	cluster.CreateTopic(t, name, 3, nil)
	cluster.CreateTopic(t, name+"-skipped", 1, map[string]string{"message.timestamp.type": "LogAppendTime", "max.message.bytes": "1050000"})
	return &app{T: t, prometheus: p, name: name, cluster: cluster, store: store, job: "oncegate", upstream: cluster.Bootstrap(), storeAddr: store.Addr, mode: "enforce", letters: name + "-skipped", expected: pages{}}
}

func (a *app) settings() []string {
	return []string{
		fmt.Sprintf("IDEMPOTENCY_KEYS=%s json:payment_id %s compare=json:amount+json:account dead-letter=%s", a.name, a.mode, a.letters),
		"IDEMPOTENCY_STORE=redis://" + a.storeAddr, "LOG_LEVEL=info",
	}
}

// start runs the pods, and waits until Prometheus has seen them at work.
func (a *app) start() {
	for range podCount {
		a.pods = append(a.pods, a.newPod())
	}
	a.await("all pods are scraped", time.Minute+wait.Limit, func() bool {
		return len(a.prometheus.query(a.T, fmt.Sprintf(`oncegate_connections{namespace=%q} > 0`, a.name))) == podCount
	})
	a.awaitPayments()
}

func (a *app) newPod() *pod {
	a.podsSoFar++
	p := &pod{name: fmt.Sprint(a.name, "-", a.podsSoFar)}
	p.Gate = gate.Start(a.T, binary, a.upstream, "127.0.0.1", append(a.settings(), "STATE_DIR="+a.TempDir())...)
	a.prometheus.list(a.T, a.job, a.name, p.name, p.Admin)
	p.client = a.newClient(p)
	p.stop = a.keepPaying(p.client, 500*time.Millisecond)
	a.Cleanup(func() { a.prometheus.list(a.T, a.job, a.name, p.name, "") })
	return p
}

// remove ends a pod. Prometheus tries it in vain for a while, as when Kubernetes is slow to report that.
func (a *app) remove(p *pod) {
	p.stop()
	p.client.Close()
	p.Terminate(wait.Limit)
	time.Sleep(45 * time.Second)
	a.prometheus.list(a.T, a.job, a.name, p.name, "")
	a.Cleanup(func() { p.Restart(a.T) }) // package gate expects that it runs at the end
}

func (a *app) newClient(p *pod, opts ...kgo.Opt) *kgo.Client {
	opts = append(opts, a.clientOptions...)
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(p.Bootstrap()), kgo.DefaultProduceTopic(a.name), kgo.ClientID("shop"))...)
	must(a, err)
	a.Cleanup(c.Close)
	return c
}

func payment(id int64, amount int) *kgo.Record {
	return &kgo.Record{Key: fmt.Append(nil, id), Value: fmt.Appendf(nil, `{"payment_id":"pay-%d","amount":%d,"account":"a-%[1]d"}`, id, amount)}
}

// keepPaying sends payments until stop is called. Without a pause, the client's buffer stays full.
func (a *app) keepPaying(c *kgo.Client, pause time.Duration) (stop func()) {
	ctx, cancel := context.WithTimeout(a.Context(), 30*time.Minute)
	var paying sync.WaitGroup
	paying.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(pause) {
			id := a.ids.Add(1)
			c.Produce(a.Context(), payment(id, 1250), func(_ *kgo.Record, err error) {
				if err == nil {
					a.acked.Add(1)
				}
			})
			if id%10 == 0 {
				c.Produce(a.Context(), payment(id-5, 1250), nil)
			}
		}
	})
	stop = func() {
		cancel()
		paying.Wait()
	}
	a.Cleanup(stop)
	return stop
}

func (a *app) await(what string, limit time.Duration, holds func() bool) {
	a.Helper()
	for end := time.Now().Add(limit); !holds(); time.Sleep(time.Second) {
		if time.Now().After(end) {
			a.Fatalf("not within %v: %s; the pages are %v", limit, what, a.prometheus.pages(a.T, a.name))
		}
	}
}

func (a *app) awaitPayments() {
	a.Helper()
	enough := a.acked.Load() + 20
	a.await("payments succeed", wait.Limit, func() bool { return a.acked.Load() >= enough })
}

// expect waits until exactly these pages fire.
func (a *app) expect(want pages) {
	a.Helper()
	began := time.Now()
	maps.Copy(a.expected, want)
	a.await(fmt.Sprint("the pages are ", want), firesWithin, func() bool { return maps.Equal(a.prometheus.pages(a.T, a.name), want) })
	a.Logf("%v after %v", want, time.Since(began).Round(time.Second))
}

// expectEnd is called when the cause has just gone.
func (a *app) expectEnd() {
	a.Helper()
	began := time.Now()
	a.await("the pages end", endsWithin, func() bool { return len(a.prometheus.pages(a.T, a.name)) == 0 })
	a.Logf("no page after %v", time.Since(began).Round(time.Second))
}

// expectPanel checks a number of the dashboard.
func (a *app) expectPanel(title, want string) {
	a.Helper()
	at := slices.IndexFunc(a.prometheus.panels, func(p panel) bool { return p.Title == title })
	if at < 0 {
		a.Fatalf("the dashboard has no panel %q", title)
	}
	got := a.prometheus.query(a.T, asGrafana(a.prometheus.panels[at].Targets[0].Expr, a.name))
	if len(got) != 1 || got[0].Value[1] != want {
		a.Errorf("the panel %q shows %v instead of %s", title, got, want)
	}
}

// expectNever checks that a detailed alert has not fired.
func (a *app) expectNever(alert string) {
	a.Helper()
	if len(a.prometheus.fired(a.T, a.name, fmt.Sprintf("alertname=%q", alert))) > 0 {
		a.Errorf("%s has fired", alert)
	}
}

// hasSeen reports whether a metric of the namespace was ever above 0.
func (a *app) hasSeen(metric, matcher string) bool {
	return len(a.prometheus.query(a.T, fmt.Sprintf(`max_over_time(%s{namespace=%q, %s}[1h]) > 0`, metric, a.name, matcher))) > 0
}

// judge checks that no other pages have fired than the expected ones, and each once. Only they may have reached the pager.
func (a *app) judge() {
	a.awaitPayments()
	if got, want := a.prometheus.fired(a.T, a.name, `page="true"`), slices.Sorted(maps.Keys(a.expected)); !slices.Equal(got, want) {
		a.Errorf("the pages were %v instead of %v", got, want)
	}
	if got, want := a.prometheus.manager.got("pager", a.name), slices.Sorted(maps.Keys(a.expected)); !slices.Equal(got, want) {
		a.Errorf("the pager has got %v instead of %v", got, want)
	}
	if left := a.prometheus.pages(a.T, a.name); len(left) > 0 {
		a.Errorf("%v still fire", left)
	}
	a.Logf("details: %v", slices.Compact(a.prometheus.fired(a.T, a.name, `page=""`)))
}

// run runs a command of Oncegate with the pods' settings.
func (a *app) run(args ...string) {
	cmd := exec.CommandContext(a.Context(), binary, args...)
	cmd.Env = slices.Concat(os.Environ(), a.settings(), []string{
		"UPSTREAM_BROKERS=" + strings.Join(a.upstream, ","), "LISTEN_ADDRESS=" + a.pods[0].Bootstrap(), "ADMIN_ADDRESS=" + a.pods[0].Admin,
	})
	if out, err := cmd.CombinedOutput(); err != nil {
		a.Fatalf("%v: %v\n%s", args, err, out)
	}
}
