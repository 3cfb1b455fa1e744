package inject

import (
	"fmt"
	"net"
	"net/url"
	"slices"
)

// The way to Kafka may lead through another container of the pod: a server for tokens, as Google's Kafka needs, or a tunnel.
// So may the way to the shared store. If that container starts after the sidecar, which waits for it, the pod never starts.

const tokenURLVar = "UPSTREAM_SASL_TOKEN_URL"

// localSetting returns the name of a setting by which the startup probe waits for the pod itself, or "".
func localSetting(w *podOptions, settings map[string]string) string {
	if u, err := url.Parse(settings[tokenURLVar]); err == nil && loopback(u.Hostname()) {
		return tokenURLVar
	}
	c := load(settings, upstreamBrokersVar, storeVar)
	switch {
	case allLoopback(c.UpstreamBrokers):
		return upstreamBrokersVar
	case allLoopback(c.IdempotencyStore.Addresses) && mayAwaitStore(w, settings):
		return storeVar
	}
	return ""
}

// allLoopback reports whether there are addresses, and all are on loopback.
func allLoopback(addrs []string) bool {
	isRemote := func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return !loopback(host)
	}
	return len(addrs) > 0 && !slices.ContainsFunc(addrs, isRemote)
}

// waitsAtStart reports whether the pod's application is to wait for Kafka and the store.
func (p *pod) waitsAtStart(w *podOptions) bool {
	return w.mustWait || !w.startAtOnce && !p.runsToCompletion()
}

// fitToLocalServers switches the wait off, if the sidecar at position at needs a container that starts after it.
func fitToLocalServers(p *pod, w *podOptions, settings map[string]string, at int) (warnings []string) {
	m := p.mesh()
	mayServe := func(c container) bool { return c.RestartPolicy == "Always" && (m == nil || c.Name != m.proxy) }
	if !p.waitsAtStart(w) || p.Spec.HostNetwork || slices.ContainsFunc(p.Spec.InitContainers[:at], mayServe) {
		return nil
	}
	name := localSetting(w, settings)
	if name == "" {
		return nil
	}
	w.startAtOnce = true
	return []string{fmt.Sprintf("%s leads to a container that starts after the sidecar, so the application starts without waiting for Kafka: "+
		"make that container a native sidecar, and name it in %s", name, annotationAfter)}
}
