package pods

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// A Deployment starts, is rolled out and ends while answers get lost. Its application sends from
// its first moment on, and goes on after SIGTERM.
func rollout(t *testing.T, s *stage) {
	ours, control := s.protected(t, "ours"), s.control(t, "control")
	deploy(t, 2, ours, control)
	loseAnswers(t, ours, control)
	must(t, s.kubectl("rollout", "restart", "deployment", ours.name, control.name))
	loseAnswers(t, ours, control)
	s.awaitRollout(t, ours.name)
	loseAnswers(t, ours, control)
	end(t, ours, control)
	if started := ours.number(&ours.started); started != 4 {
		t.Errorf("%d applications have started, want 4", started)
	}
	ours.expectOnce(t)
	control.expectDuplicates(t)
}

// The sidecar is killed while Kafka has stored a batch, and its answer is on the way.
func killed(t *testing.T, s *stage) {
	ours, control := s.protected(t, "ours").mortal(), s.control(t, "control")
	deploy(t, 1, ours, control)
	for _, p := range []*producer{ours, control} {
		p.plan.Next(faults.Mute)
		until(t, "an answer is held back", func() bool { return p.plan.Count() == 1 })
		if p == ours {
			p.kill(t)
		}
		p.link.CutAll()
	}
	until(t, "the sidecar has restarted", func() bool { return ours.sidecars(t, ".restartCount") == "1" })
	loseAnswers(t, ours, control)
	end(t, ours, control)
	ours.expectOnce(t)
	control.expectDuplicates(t)
}

// A pod stays in its Service if its sidecar restarts while Kafka is down. A new pod still waits.
func restartWithoutKafka(t *testing.T, s *stage) {
	const ready = `.status.conditions[?(@.type=="Ready")].status`
	ours, fresh := s.protected(t, "ours").mortal(), s.protected(t, "fresh")
	fresh.link.Close()
	must(t, s.create(deployment(fresh.workload, 1)))
	deploy(t, 1, ours)
	must(t, s.kubectl("expose", "deployment", ours.name, "--port=80"))
	until(t, "the new pod's sidecar runs", func() bool { return fresh.sidecars(t, ".state.running.startedAt") != "" })

	// Without an answer on its way, no success can get lost with the sidecar.
	ours.link.Close()
	ours.kill(t)
	until(t, "the sidecar runs again", func() bool {
		return ours.sidecars(t, ".restartCount") != "0" && ours.sidecars(t, ".state.running.startedAt") != ""
	})
	until(t, "the pod is in its Service again", func() bool {
		endpoint := s.get(t, "{.items[*].endpoints[*].conditions.ready}", "endpointslices")
		return ours.sidecars(t, ".started") == "true" && ours.pods(t, ready) == "True" && endpoint == "true"
	})
	if fresh.number(&fresh.started) > 0 || fresh.pods(t, ready) != "False" {
		t.Error("the new pod has not waited for Kafka")
	}

	for _, p := range []*producer{ours, fresh} {
		p.connect(t, p.bootstrap)
		p.awaitFlow(t)
	}
	end(t, ours, fresh)
	ours.expectOnce(t)
	fresh.expectOnce(t)
}

// Two replicas send the same ids, and so do their successors. Each id is stored once.
func sharedStore(t *testing.T, s *stage) {
	server := redis.Start(t)
	store := tap.Listen(t, net.JoinHostPort(host, "0"), func() string { return server.Addr }, tap.Join)
	ours, control := s.protected(t, "ours", "-shared").mortal(), s.protected(t, "without-store", "-shared")
	for _, p := range []*producer{ours, control} {
		p.annotations["oncegate.io/env.IDEMPOTENCY_KEYS"] = p.topic + " json:id enforce"
	}
	ours.annotations["oncegate.io/env.IDEMPOTENCY_STORE"] = "redis://" + store
	control.annotations["oncegate.io/env.IDEMPOTENCY_STORE"] = "memory"
	deploy(t, 2, ours, control)
	loseAnswers(t, ours, control)
	ours.kill(t)
	until(t, "the sidecar has restarted", func() bool { return strings.Contains(ours.sidecars(t, ".restartCount"), "1") })
	must(t, s.kubectl("rollout", "restart", "deployment", ours.name))
	s.awaitRollout(t, ours.name)
	ours.awaitFlow(t)
	end(t, ours, control)
	if sum := ours.count(t); sum.acked != sum.sent || sum.acked == sum.stored || sum.missing > 0 || sum.repeated > 0 {
		t.Errorf("%v; %d ids are lost, %d are stored twice", sum, sum.missing, sum.repeated)
	}
	if control.count(t).repeated == 0 {
		t.Error("without a store there are no duplicates either, so the case proves nothing")
	}
}

// The application keeps Kafka's own address.
func redirect(t *testing.T, s *stage) {
	ours, control := s.protected(t, "ours"), s.control(t, "control")
	delete(ours.annotations, "oncegate.io/bootstrap-env")
	_, ours.annotations["oncegate.io/redirect-ports"], _ = net.SplitHostPort(ours.bootstrap)
	deploy(t, 1, ours, control)
	loseAnswers(t, ours, control)
	end(t, ours, control)
	ours.expectOnce(t)
	control.expectDuplicates(t)
}

// The gateway's replicas are replaced under three producers: a plain one, an idempotent one, and one
// whose requests queue up in the gateway, since Kafka is slow.
func gateway(t *testing.T, s *stage) {
	plain, idempotent, control := s.control(t, "plain"), s.control(t, "idempotent", "-idempotent"), s.control(t, "control")
	backlog := s.control(t, "backlog", "-in-flight=100")
	r := release{s.space}
	r.uninstallAfter(t)
	r.helm(t, "install", *current, "injector.enabled=false", "gateway.enabled=true", "gateway.nodeIds={1}",
		"gateway.resources.requests.cpu=50m", "upstream.brokers={"+plain.bootstrap+"}")
	for _, p := range []*producer{plain, idempotent, backlog} {
		p.bootstrap = "oncegate-gateway." + string(s.space) + ".svc:9092"
	}
	deploy(t, 1, plain, idempotent, backlog, control)
	loseAnswers(t, plain, control)

	plain.link.SetLag(500 * time.Millisecond)
	until(t, "there is a backlog", func() bool { return backlog.waiting() >= 20 })
	old := strings.Fields(must(t, s.kubectl("get", "pods", "-o", "name", "--selector", "app.kubernetes.io/component=gateway")))
	must(t, s.kubectl("rollout", "restart", "deployment", "oncegate-gateway"))
	s.awaitRollout(t, "oncegate-gateway")
	until(t, "the old replicas have gone", func() bool {
		return must(t, s.kubectl(append([]string{"get", "--ignore-not-found"}, old...)...)) == ""
	})
	plain.link.SetLag(0)
	loseAnswers(t, plain, control)
	idempotent.awaitFlow(t)
	backlog.awaitFlow(t)
	end(t, plain, idempotent, backlog, control)
	plain.expectOnce(t)
	idempotent.expectOnce(t)
	backlog.expectOnce(t)
	control.expectDuplicates(t)
}
