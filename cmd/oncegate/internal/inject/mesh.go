package inject

import (
	"fmt"
	"maps"
	"slices"
)

// mesh is a service mesh that sends all of a pod's connections through its proxy.
type mesh struct {
	proxy  string
	setup  []string // init containers that set or check its firewall rules
	native string   // how to make the proxy a native sidecar
}

var meshes = []mesh{
	{"istio-proxy", []string{"istio-init", "istio-validation"}, `the annotation sidecar.istio.io/nativeSidecar: "true"`},
	{"linkerd-proxy", []string{"linkerd-init", "linkerd-network-validator"}, "Linkerd's value proxy.nativeSidecar"},
	{"kuma-sidecar", []string{"kuma-init"}, "native sidecars in Kuma"},
	{"consul-dataplane", []string{"consul-connect-inject-init"}, "native sidecars in Consul"},
}

// mesh returns the pod's service mesh, or nil.
func (p *pod) mesh() *mesh {
	has := func(name string) bool { return p.hasContainer(name) || p.initContainer(name) >= 0 }
	for i := range meshes {
		if m := &meshes[i]; has(m.proxy) || slices.ContainsFunc(m.setup, has) {
			return m
		}
	}
	return nil
}

// The commands of probes. The image has the binary at /oncegate.
var (
	startupCommand  = []string{"/oncegate", "check", "--startup"}
	livenessCommand = []string{"/oncegate", "check", "--live"}
)

// probeCommands returns the commands that replace the HTTP probes of the sidecar at position at, by
// probe name. It returns none if the HTTP probes work.
//
// In a mesh they don't work. Strict mutual TLS refuses Kubernetes' plain requests, and Istio sends
// them to its proxy instead. A proxy that is an ordinary container starts only after the sidecar's
// startup probe has succeeded. So that probe can't wait for Kafka either.
func probeCommands(p *pod, w *podOptions, at int) (commands map[string][]string, warnings []string) {
	m := p.mesh()
	if m == nil && !w.startAtOnce {
		return nil, nil
	}
	commands = map[string][]string{"startupProbe": livenessCommand, "livenessProbe": livenessCommand}
	if w.startAtOnce {
		return commands, nil
	}
	proxy := p.initContainer(m.proxy)
	switch {
	case proxy < 0:
		warnings = append(warnings, fmt.Sprintf("%s is not a native sidecar, so Kafka can't be reached before it starts or after it ends: the application starts without waiting for Kafka; to change that, use %s", m.proxy, m.native))
	case proxy >= at:
		warnings = append(warnings, fmt.Sprintf("%s starts after the sidecar, so the application starts without waiting for Kafka: add %[1]s to sidecar.startAfter in the chart", m.proxy))
	case w.mustWait || !p.runsToCompletion():
		commands["startupProbe"] = startupCommand
	}
	return commands, warnings
}

// probe returns the template's probe of that name with a command in place of its request. It
// returns nil if the template has no such probe.
func (s *template) probe(name string, command []string) map[string]any {
	old, _ := s.Container[name].(map[string]any)
	if old == nil {
		return nil
	}
	probe := maps.Clone(old)
	delete(probe, "httpGet")
	probe["exec"] = map[string]any{"command": command}
	probe["timeoutSeconds"] = 5 // a process has to start
	return probe
}

// reprobe returns the patch operations that adapt the probes of the sidecar at position at, if a
// mesh was injected after the sidecar.
func (s *template) reprobe(p *pod, w *podOptions, at int) (patch []operation, warnings []string) {
	commands, warnings := probeCommands(p, w, at)
	c := &p.Spec.InitContainers[at]
	has := map[string]*probe{"startupProbe": c.StartupProbe, "livenessProbe": c.LivenessProbe}
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		if probe := s.probe(name, commands[name]); probe != nil && has[name] != nil && !slices.Equal(has[name].Exec.Command, commands[name]) {
			patch = append(patch, operation{"replace", fmt.Sprintf("/spec/initContainers/%d/%s", at, name), probe})
		}
	}
	if patch == nil {
		return nil, nil
	}
	return patch, warnings
}
