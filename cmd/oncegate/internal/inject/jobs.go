package inject

import "maps"

// This file is about pods that end, such as those of Jobs. Kubernetes restarts a sidecar for ever,
// so a pod whose sidecar never starts would neither run nor fail.

// checkName is the name of the init container that tries the sidecar's settings.
const checkName = "oncegate-config"

// ends reports whether the pod ends when its containers have done their work.
func (p *pod) ends() bool {
	return p.Spec.RestartPolicy == "Never" || p.Spec.RestartPolicy == "OnFailure"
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

// needsCheck reports whether wrong settings could keep the pod from failing. The injector can't see
// into Secrets, ConfigMaps and files. With OnFailure, a Job counts the sidecar's restarts.
func (p *pod) needsCheck(known bool) bool {
	return p.Spec.RestartPolicy == "Never" && !known && p.initContainer(checkName) < 0 && !p.hasContainer(checkName)
}

// checkFor returns an init container that fails if the sidecar's settings or files can't be used.
func checkFor(sidecar map[string]any) map[string]any {
	c := maps.Clone(sidecar)
	for _, field := range []string{"restartPolicy", "ports", "startupProbe", "livenessProbe", "readinessProbe", "lifecycle"} {
		delete(c, field)
	}
	c["name"] = checkName
	c["args"] = []string{"config"}
	return c
}
