package pods

import (
	"strings"
	"testing"
)

// A pod that a ResourceQuota and a LimitRange admit without the sidecar is admitted with it.
func quota(t *testing.T, s *stage) {
	must(t, s.kubectl("create", "quota", "all", "--hard=limits.cpu=4,limits.memory=4Gi,requests.cpu=1,requests.memory=1Gi"))
	until(t, "the quota counts", func() bool { return s.get(t, "{.status.used}", "quota", "all") != "" })
	if _, err := try(s.create(bare(workload{}), "--dry-run=server")); err == nil || !strings.Contains(err.Error(), "limits.cpu") {
		t.Fatalf("the quota admits a pod without limits: %v", err)
	}
	ours, control := s.protected(t, "ours", "-count=20"), s.control(t, "control")
	admit := func(cpu, sidecar string) {
		t.Helper()
		for _, p := range []*producer{control, ours} {
			p.resources = object{"requests": object{"cpu": "10m", "memory": "32Mi"}, "limits": object{"cpu": cpu, "memory": "256Mi"}}
		}
		must(t, s.create(bare(control.workload), "--dry-run=server"))
		limit := must(t, s.create(bare(ours.workload), "--dry-run=server", "-o", "jsonpath={.spec.initContainers[0].resources.limits.cpu}"))
		if limit != sidecar {
			t.Errorf("beside an application with a limit of %s, the sidecar has %q, want %s", cpu, limit, sidecar)
		}
	}
	admit("1", "500m")
	admit("3500m", "500m") // the sidecar takes little of the quota
	must(t, s.create(manifest("v1", "LimitRange", "small", object{"limits": []object{{"type": "Container", "max": object{"cpu": "200m"}}}})))
	admit("200m", "200m")

	must(t, s.create(job(ours.workload, "Never", 0)))
	ours.expectEnd(t, "Complete")
	ours.expectOnce(t)
}
