package pods

import (
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// A rollout with a misspelt store stalls, for sidecars and for the gateway. The old pods go on paying, and a corrected
// rollout ends. The control does not wait at its start, so its rollout replaces the working pod.
func misspeltStore(t *testing.T, s *stage) {
	server := redis.Start(t)
	right := "redis://" + tap.Listen(t, net.JoinHostPort(host, "0"), func() string { return server.Addr }, tap.Join)
	const wrong, setting = "redis://valky.invalid:6379", "oncegate.io/env.IDEMPOTENCY_STORE"
	ours, control := s.protected(t, "ours"), s.protected(t, "control", "-patience=5s")
	for _, p := range []*producer{ours, control} {
		p.annotations["oncegate.io/env.IDEMPOTENCY_KEYS"] = p.topic + " json:id enforce"
		p.annotations[setting] = right
	}
	control.annotations["oncegate.io/wait-for-kafka"] = "false"
	control.spec["terminationGracePeriodSeconds"] = 5 // its last pod can't store what it has

	client := s.control(t, "client")
	r := release{s.space}
	r.uninstallAfter(t)
	r.helm(t, "install", *current, "injector.enabled=false", "gateway.enabled=true", "gateway.nodeIds={1}", "gateway.replicas=1",
		"gateway.resources.requests.cpu=50m", "upstream.brokers={"+client.bootstrap+"}",
		"gateway.idempotencyKeys={"+client.topic+" json:id enforce}", "gateway.settings.IDEMPOTENCY_STORE="+right)
	const gateway = "oncegate-gateway"
	client.bootstrap = gateway + "." + string(s.space) + ".svc:9092"
	deploy(t, 1, ours, control, client)

	roll := func(store string, sidecars ...*producer) {
		for _, p := range sidecars {
			must(t, s.kubectl("patch", "deployment", p.name, "-p", `{"spec": {"template": {"metadata": {"annotations": {"`+setting+`": "`+store+`"}}}}}`))
		}
		must(t, s.kubectl("set", "env", "deployment", gateway, "IDEMPOTENCY_STORE="+store))
	}
	selectors := []string{"app=" + ours.name, "app.kubernetes.io/component=gateway"}
	serving := func() (pods []string) {
		for _, selector := range selectors {
			const path = `{range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{.metadata.deletionTimestamp}{"\n"}{end}`
			for line := range strings.Lines(s.get(t, path, "pods", "--selector", selector)) {
				if name, isServing := strings.CutSuffix(line, " True\n"); isServing {
					pods = append(pods, name)
				}
			}
		}
		return pods
	}
	old := serving()
	roll(wrong, ours, control)
	s.awaitRollout(t, control.name)
	for _, selector := range selectors {
		until(t, "kubectl describe names the cause for "+selector, func() bool {
			if now := serving(); len(now) != len(selectors) || !slices.Equal(now, old) {
				t.Fatalf("%v serve in place of %v", now, old)
			}
			_, events, _ := strings.Cut(must(t, s.kubectl("describe", "pods", "--selector", selector)), "needs IDEMPOTENCY_STORE")
			return strings.Contains(events, "lookup valky.invalid")
		})
	}
	ours.awaitFlow(t)
	client.awaitFlow(t)
	if now, started := serving(), ours.number(&ours.started); !slices.Equal(now, old) || started != 1 {
		t.Errorf("%v serve in place of %v, and %d applications have started", now, old, started)
	}

	roll(right+"/0", ours) // the same store; with the old text, Kubernetes would only keep the old pods
	s.awaitRollout(t, ours.name)
	s.awaitRollout(t, gateway)
	if now := serving(); slices.ContainsFunc(now, func(pod string) bool { return slices.Contains(old, pod) }) {
		t.Errorf("after the corrected rollout, %v serve", now)
	}
	ours.awaitFlow(t)
	client.awaitFlow(t)
	end(t, ours, control, client)
	for _, p := range []*producer{ours, client} {
		if sum := p.count(t); sum.acked != sum.sent || sum.missing > 0 || sum.repeated > 0 {
			t.Errorf("%s: %v; %d ids are lost, %d are stored twice", p.name, sum, sum.missing, sum.repeated)
		}
	}
	if sum := control.count(t); sum.acked == sum.sent {
		t.Error("the control has stored all its payments, so the case proves nothing")
	}
}
