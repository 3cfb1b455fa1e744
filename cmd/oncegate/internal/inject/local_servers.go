package inject

import (
	"fmt"
	"net"
	"net/url"
	"slices"
)

// The way to Kafka may lead through another container of the pod: a server for tokens, as Google's Kafka needs, or a tunnel.
// If that container starts after the sidecar, and the sidecar waits for Kafka, the pod never starts.

const tokenURLVar = "UPSTREAM_SASL_TOKEN_URL"

// localSetting returns the name of a setting by which Kafka can be reached only through the pod itself, or "".
func localSetting(settings map[string]string) string {
	if u, err := url.Parse(settings[tokenURLVar]); err == nil && loopback(u.Hostname()) {
		return tokenURLVar
	}
	brokers := load(settings, upstreamBrokersVar).UpstreamBrokers
	isRemote := func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return !loopback(host)
	}
	if len(brokers) > 0 && !slices.ContainsFunc(brokers, isRemote) {
		return upstreamBrokersVar
	}
	return ""
}

// waitsAtStart reports whether the pod's application is to wait for Kafka.
func (p *pod) waitsAtStart(w *podOptions) bool {
	return w.mustWait || !w.startAtOnce && !p.runsToCompletion()
}

// fitToLocalServers switches the wait for Kafka off, if the sidecar at position at needs a container that starts after it.
func fitToLocalServers(p *pod, w *podOptions, settings map[string]string, at int) (warnings []string) {
	m := p.mesh()
	mayServe := func(c container) bool { return c.RestartPolicy == "Always" && (m == nil || c.Name != m.proxy) }
	if !p.waitsAtStart(w) || p.Spec.HostNetwork || slices.ContainsFunc(p.Spec.InitContainers[:at], mayServe) {
		return nil
	}
	name := localSetting(settings)
	if name == "" {
		return nil
	}
	w.startAtOnce = true
	return []string{fmt.Sprintf("%s leads to a container that starts after the sidecar, so the application starts without waiting for Kafka: "+
		"make that container a native sidecar, and name it in %s", name, annotationAfter)}
}
