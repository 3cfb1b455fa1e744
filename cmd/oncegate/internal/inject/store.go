package inject

import (
	"slices"
	"strconv"
	"strings"
)

// Under an enforced rule, the startup probe also waits for the shared store.

const storeVar = "IDEMPOTENCY_STORE"

// mayAwaitStore reports whether a startup probe would wait for a shared store, or would with settings that the injector can't see.
func mayAwaitStore(w *podOptions, settings map[string]string) bool {
	const rulesVar = "IDEMPOTENCY_KEYS"
	c := load(settings, storeVar, rulesVar, "IDEMPOTENCY_STORE_DOWN")
	isUnseen := func(name string) bool { return settings[name] == "" && w.hasSources() }
	hasStore := c.IdempotencyStore.Addresses != nil || isUnseen(storeVar)
	enforces := c.IdempotencyKeys.Enforces() || isUnseen(rulesVar) || settings["IDEMPOTENCY_KEYS_FILE"] != ""
	return hasStore && enforces && c.IdempotencyStoreDown != "forward"
}

// MayBeStoreVar is set in a sidecar that must not wait for the store, since its own pod may be the store.
const MayBeStoreVar = "POD_MAY_BE_STORE"

// fitToStore adapts the sidecar c to the wait for the store.
func (s *template) fitToStore(c map[string]any, p *pod, w *podOptions, settings map[string]string) {
	if !p.waitsAtStart(w) || !mayAwaitStore(w, settings) {
		return
	}
	// The store's own pod may get a sidecar, too. After its next restart, it would wait for itself for ever. It need not
	// declare its port, so only a pod that shows that it is a client waits.
	if !p.isClient(settings) || p.hasPortOfStore() || p.hasAliasForLoopback() {
		env, _ := c["env"].([]any)
		c["env"] = append(env, map[string]any{"name": MayBeStoreVar, "value": "true"})
		return
	}
	// Kubernetes drops the body of an HTTP probe's answer, but keeps a command's output. So `kubectl describe pod` says
	// what is wrong with the store.
	if probe := s.probe("startupProbe", startupCommand); probe != nil {
		c["startupProbe"] = probe
	}
}

// hasPortOfStore reports whether a container declares the usual port of Redis or of a Sentinel.
func (p *pod) hasPortOfStore() bool {
	for _, c := range p.Spec.Containers {
		for _, port := range c.Ports {
			if port.ContainerPort == 6379 || port.ContainerPort == 26379 {
				return true
			}
		}
	}
	return false
}

// hasAliasForLoopback reports whether the store's name may lead to the pod itself, as it does for a tunnel with TLS.
func (p *pod) hasAliasForLoopback() bool {
	return slices.ContainsFunc(p.Spec.HostAliases, func(a struct{ IP string }) bool { return loopback(a.IP) })
}

// isClient reports whether a pod configures its sidecar, or has a variable with the sidecar's address. It is not enough
// to ask for a sidecar, or to size it: that may be done for all pods alike.
func (p *pod) isClient(settings map[string]string) bool {
	for name := range p.Metadata.Annotations {
		if _, isSize := resourceAnnotations[name]; strings.HasPrefix(name, prefix) && name != annotationInject && !isSize {
			return true
		}
	}
	_, port, _ := addressOf(listenVar, settings)
	hasAddress := func(v variable) bool {
		return strings.Contains(v.Value, "127.0.0.1:"+strconv.Itoa(port)) || strings.Contains(v.Value, "localhost:"+strconv.Itoa(port))
	}
	return slices.ContainsFunc(p.Spec.Containers, func(c container) bool { return slices.ContainsFunc(c.Env, hasAddress) })
}
