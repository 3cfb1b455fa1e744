package pods

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/socket/faults"
)

// expectEnd waits until the producer's Job has ended. It must be Complete or Failed, as want says.
func (p *producer) expectEnd(t *testing.T, want string) {
	t.Helper()
	var conditions string
	until(t, "the Job "+p.name+" has ended", func() bool {
		conditions = p.get(t, `{.status.conditions[?(@.status=="True")].type}`, "job", p.name)
		return strings.Contains(conditions, "Complete") || strings.Contains(conditions, "Failed")
	})
	if !strings.Contains(conditions, want) {
		t.Errorf("the Job %s is %s, want %s", p.name, conditions, want)
	}
}

// The sidecar keeps no Job running. One of them has its settings in a Secret.
func jobCompletes(t *testing.T, s *stage) {
	ours, control := s.protected(t, "ours", "-count=100"), s.control(t, "control", "-count=100")
	must(t, s.kubectl("create", "secret", "generic", "settings", "--from-literal=LOG_LEVEL=debug"))
	ours.annotations["oncegate.io/secret"] = "settings"
	for _, p := range []*producer{ours, control} {
		p.plan.Next(faults.LoseAck, faults.None, faults.LoseAck)
		must(t, s.create(job(p.workload, "Never", 0)))
	}
	ours.expectEnd(t, "Complete")
	control.expectEnd(t, "Complete")
	if ours.plan.Count() == 0 {
		t.Error("no answer was lost")
	}
	ours.expectOnce(t)
	control.expectDuplicates(t)
}

// Without Kafka, a Job fails as it does without a sidecar, unless it asks to wait.
func jobWithoutKafka(t *testing.T, s *stage) {
	ours, control := s.protected(t, "ours", "-count=1", "-patience=5s"), s.control(t, "control", "-count=1", "-patience=5s")
	waits := s.protected(t, "waits", "-count=1")
	waits.annotations["oncegate.io/wait-for-kafka"] = "true"
	for _, p := range []*producer{waits, ours, control} {
		p.link.Close()
		must(t, s.create(job(p.workload, "Never", 0)))
	}
	for _, p := range []*producer{control, ours} {
		p.expectEnd(t, "Failed")
		if sum := p.count(t); sum.failed != 1 {
			t.Errorf("the application of %s has not seen its message fail: %v", p.name, sum)
		}
	}
	if waits.number(&waits.started) > 0 {
		t.Error("a Job has not waited for Kafka, though it asked to")
	}
	waits.connect(t, waits.bootstrap)
	waits.expectEnd(t, "Complete")
	waits.expectOnce(t)
}

// A wrong setting fails a Job, whether the injector can see it or not. Other pods are refused.
func jobWithWrongSetting(t *testing.T, s *stage) {
	const reason = `UPSTREAM_TLS="maybe" can't be used`
	annotated := s.protected(t, "annotated")
	annotated.annotations["oncegate.io/env.UPSTREAM_TLS"] = "maybe"
	if _, err := try(s.create(bare(annotated.workload), "--dry-run=server")); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("a pod with a wrong setting is not refused for it: %v", err)
	}

	must(t, s.create(job(annotated.workload, "Never", 0)))
	annotated.expectEnd(t, "Failed")

	must(t, s.kubectl("create", "secret", "generic", "settings", "--from-literal=UPSTREAM_TLS=maybe"))
	never, onFailure := s.protected(t, "never"), s.protected(t, "on-failure")
	for policy, p := range map[string]*producer{"Never": never, "OnFailure": onFailure} {
		p.annotations["oncegate.io/secret"] = "settings"
		must(t, s.create(job(p.workload, policy, 0)))
	}
	onFailure.expectEnd(t, "Failed")
	never.expectEnd(t, "Failed")
	if said := never.pods(t, ".status.initContainerStatuses[*].state.terminated.message"); !strings.Contains(said, reason) {
		t.Errorf("the failed pod does not tell why: %s", said)
	}
}

// With OnFailure, Kubernetes counts a restart of the sidecar against backoffLimit. The manual says so.
func jobRestart(t *testing.T, s *stage) {
	never, onFailure := s.protected(t, "never", "-count=100").mortal(), s.protected(t, "on-failure", "-count=100").mortal()
	for policy, p := range map[string]*producer{"Never": never, "OnFailure": onFailure} {
		p.link.Close() // so that the Job still runs when its sidecar is killed
		p.annotations["oncegate.io/wait-for-kafka"] = "false"
		must(t, s.create(job(p.workload, policy, 1)))
	}
	for _, p := range []*producer{never, onFailure} {
		until(t, "the application runs", func() bool { return p.pods(t, ".status.containerStatuses[*].started") == "true" })
		p.kill(t)
	}
	until(t, "the Job with OnFailure gives up", func() bool {
		return strings.Contains(s.get(t, "{.status.conditions[*].reason}", "job", onFailure.name), "BackoffLimitExceeded")
	})
	never.connect(t, never.bootstrap)
	never.expectEnd(t, "Complete")
	never.expectOnce(t)
}
