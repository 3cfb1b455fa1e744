package inject

import (
	"fmt"
	"maps"
)

// This file is about pods that end, such as those of Jobs. Kubernetes restarts a sidecar for ever,
// so a pod whose sidecar never starts would neither run nor fail.

// checkName is the name of the init container that tries the sidecar's settings.
const checkName = "oncegate-config"

// ends reports whether the pod ends when its containers have done their work.
func (p *pod) ends() bool {
	return p.Spec.RestartPolicy == "Never" || p.Spec.RestartPolicy == "OnFailure"
}

// ofJob reports whether a Job owns the pod. A Job counts pods that fail, but not those that are
// refused. It would ask for a refused pod for ever, and block a CronJob that forbids a second run.
func (p *pod) ofJob() bool {
	for _, owner := range p.Metadata.OwnerReferences {
		if owner.Kind == "Job" {
			return true
		}
	}
	return false
}

// fitToJob changes the sidecar of a pod that ends. Unless the pod asks to wait, its application
// starts once the sidecar listens. Without Kafka, it then fails as it would without a sidecar.
func fitToJob(sidecar map[string]any, w *wishes) {
	startup, _ := sidecar["startupProbe"].(map[string]any)
	liveness, _ := sidecar["livenessProbe"].(map[string]any)
	if w.mustWait || startup["httpGet"] == nil || liveness["httpGet"] == nil {
		return
	}
	startup = maps.Clone(startup)
	startup["httpGet"] = liveness["httpGet"]
	sidecar["startupProbe"] = startup
}

// needsCheck reports whether wrong settings could keep the pod from failing. good means that they
// are known to be right. With OnFailure, a Job counts the sidecar's restarts.
func (p *pod) needsCheck(good bool) bool {
	return p.Spec.RestartPolicy == "Never" && !good && p.initContainer(checkName) < 0 && !p.hasContainer(checkName)
}

// checkFor returns an init container that fails if the sidecar's settings or files can't be used.
// Another container may still be writing a file. So it waits for files as long as the startup
// probe, which asks once a second, would wait for the sidecar.
func checkFor(sidecar map[string]any) map[string]any {
	c := maps.Clone(sidecar)
	for _, field := range []string{"restartPolicy", "ports", "startupProbe", "livenessProbe", "readinessProbe", "lifecycle"} {
		delete(c, field)
	}
	c["name"] = checkName
	startup, _ := sidecar["startupProbe"].(map[string]any)
	seconds, _ := startup["failureThreshold"].(float64)
	c["args"] = []string{"config", fmt.Sprintf("--startup=%.0fs", max(seconds, 1))}
	return c
}
