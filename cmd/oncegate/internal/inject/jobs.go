package inject

import (
	"fmt"
	"maps"
)

// This file handles pods that run to completion, such as those of Jobs. Kubernetes restarts a
// sidecar forever, so a pod whose sidecar never starts would neither run nor fail.

// checkName is the name of the init container that tries the sidecar's settings.
const checkName = "oncegate-config"

// runsToCompletion reports whether the pod ends when its containers have done their work.
func (p *pod) runsToCompletion() bool {
	return p.Spec.RestartPolicy == "Never" || p.Spec.RestartPolicy == "OnFailure"
}

// ownedByJob reports whether a Job owns the pod. A Job counts failed pods, but not refused ones. It
// would try to create a refused pod forever, and so block a CronJob that forbids concurrent runs.
func (p *pod) ownedByJob() bool {
	for _, owner := range p.Metadata.OwnerReferences {
		if owner.Kind == "Job" {
			return true
		}
	}
	return false
}

// fitToJob adapts the sidecar of a pod that runs to completion. Unless the pod asks to wait, its
// application starts as soon as the sidecar listens. Without Kafka, the application then fails as
// it would without a sidecar.
func fitToJob(sidecar map[string]any, w *podOptions) {
	startup, _ := sidecar["startupProbe"].(map[string]any)
	liveness, _ := sidecar["livenessProbe"].(map[string]any)
	if w.mustWait || startup["httpGet"] == nil || liveness["httpGet"] == nil {
		return
	}
	startup = maps.Clone(startup)
	startup["httpGet"] = liveness["httpGet"]
	sidecar["startupProbe"] = startup
}

// needsCheck reports whether wrong settings could keep the pod from failing. good means that the
// settings are known to be right. With OnFailure no check is needed, because a Job counts the
// sidecar's restarts.
func (p *pod) needsCheck(good bool) bool {
	return p.Spec.RestartPolicy == "Never" && !good && p.initContainer(checkName) < 0 && !p.hasContainer(checkName)
}

// checkFor returns an init container that fails if the sidecar's settings or files can't be used.
// Another container may still be writing a file, so it waits for files. It waits as long as the
// startup probe would wait for the sidecar; that probe runs once a second.
func checkFor(sidecar map[string]any) map[string]any {
	c := maps.Clone(sidecar)
	for _, field := range []string{"restartPolicy", "ports", "startupProbe", "livenessProbe", "readinessProbe", "lifecycle"} {
		delete(c, field)
	}
	c["name"] = checkName
	startup, _ := sidecar["startupProbe"].(map[string]any)
	seconds, _ := startup["failureThreshold"].(float64)
	// With --env, a failure prints only its reason. The pod's status has just the end of the log, and a table on standard
	// output could come after the reason.
	c["args"] = []string{"config", "--env", fmt.Sprintf("--startup=%.0fs", max(seconds, 1))}
	return c
}
