package inject

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/config"
)

// outcome is the result of a review, as in the metric's label.
type outcome string

const (
	injected outcome = "injected"
	already  outcome = "already"  // the pod has the sidecar already
	skipped  outcome = "skipped"  // the pod can't have a sidecar, and gets a warning
	labelled outcome = "labelled" // a namespace has its label
	refused  outcome = "refused"
)

// answer is the answer for an object that a webhook allows.
type answer struct {
	outcome  outcome
	patch    []operation
	warnings []string
}

// pod decides about a pod. byNamespace means that the pod's namespace asks for the
// sidecar, not the pod itself. An error refuses the pod. Its author reads the text.
func (s *template) pod(p *pod, byNamespace bool) (*answer, error) {
	if says := p.Metadata.says(); !byNamespace && says != "true" {
		return nil, fmt.Errorf("%s is %q: it must be true or false", annotationInject, says)
	}
	if _, mirror := p.Metadata.Annotations["kubernetes.io/config.mirror"]; mirror {
		return skip("this is a static pod, which a webhook can't change: add the sidecar to the pod's file on the node"), nil
	}
	if p.windows() {
		return skip("the pod is for Windows nodes, and Oncegate has no image for Windows: the pod starts without a sidecar"), nil
	}
	if p.hasContainer(containerName) {
		return nil, fmt.Errorf("the pod has a container named %s, but the sidecar needs this name: rename the container", containerName)
	}
	w, err := readWishes(p.Metadata.Annotations)
	if err != nil {
		return nil, err
	}
	if w.redirect != "" {
		if err := s.Redirect.allows(p); err != nil {
			return nil, err
		}
	}
	if p.Spec.HostNetwork && (w.settings["LISTEN_ADDRESS"] == "" || w.settings["ADMIN_ADDRESS"] == "") {
		// All such pods on a node share its ports, and everyone on the node could
		// write through the sidecar.
		if byNamespace {
			return skip("the pod uses its node's network (hostNetwork), where the sidecar's ports may be in use: the pod starts without a sidecar"), nil
		}
		return nil, fmt.Errorf("the pod uses its node's network (hostNetwork), where the sidecar's ports may be in use, and everyone on the node can connect to them: choose free ports with the annotations %sLISTEN_ADDRESS (such as 127.0.0.1:19092) and %sADMIN_ADDRESS (such as :19191)", settingPrefix, settingPrefix)
	}
	for name := range w.containers {
		if !p.hasContainer(name) && p.initContainer(name) < 0 {
			return nil, fmt.Errorf("annotation %s: the pod has no container %s", annotationFor, name)
		}
	}
	if at := p.initContainer(containerName); at >= 0 {
		return s.again(p, w, at)
	}
	return s.first(p, w)
}

func skip(why string) *answer {
	return &answer{outcome: skipped, warnings: []string{"Oncegate: " + why}}
}

// first injects the sidecar.
func (s *template) first(p *pod, w *wishes) (*answer, error) {
	at, err := s.place(p, w)
	if err != nil {
		return nil, err
	}
	c, settings := s.containerFor(w)
	if settings[upstreamBrokersVar] == "" && len(w.configMaps)+len(w.secrets) == 0 {
		return nil, fmt.Errorf("no Kafka cluster is set: set the annotation %s, or upstream.brokers in the chart", annotationBrokers)
	}
	admin, err := portOf("ADMIN_ADDRESS", settings)
	if err != nil {
		return nil, err
	}
	if host, _, _ := net.SplitHostPort(settings["ADMIN_ADDRESS"]); loopback(host) {
		return nil, fmt.Errorf("ADMIN_ADDRESS=%s can't be reached by Kubernetes' probes: leave its host empty", settings["ADMIN_ADDRESS"])
	}
	setAdminPort(c, admin)

	a := &answer{outcome: injected}
	if a.patch, err = bootstrap(p, w, settings, at); err != nil {
		return nil, err
	}
	if p.Spec.InitContainers == nil {
		a.patch = append(a.patch, operation{"add", "/spec/initContainers", []any{c}})
	} else {
		a.patch = append(a.patch, operation{"add", "/spec/initContainers/" + strconv.Itoa(at), c})
	}
	if w.redirect != "" {
		rules, err := s.Redirect.containerFor(c, w.redirect, settings)
		if err != nil {
			return nil, err
		}
		a.patch = append(a.patch, operation{"add", "/spec/initContainers/" + strconv.Itoa(at), rules})
	}
	fresh := p.Spec.Volumes == nil
	for _, v := range s.volumesFor(w) {
		switch name, _ := v["name"].(string); {
		case p.hasVolume(name):
		case fresh:
			a.patch = append(a.patch, operation{"add", "/spec/volumes", []any{v}})
			fresh = false
		default:
			a.patch = append(a.patch, operation{"add", "/spec/volumes/-", v})
		}
	}
	a.patch = append(a.patch, setLabel(p.Metadata.Labels, labelInjected, "true")...)
	a.warnings = warnings(p, w, settings, admin)
	return a, nil
}

// again handles a pod that has the sidecar already. It only adds the variables that
// are missing in containers which other webhooks have added since.
func (s *template) again(p *pod, w *wishes, at int) (*answer, error) {
	if p.Spec.InitContainers[at].RestartPolicy != "Always" {
		return nil, fmt.Errorf("the pod has an init container named %s, but the sidecar needs this name: rename the container", containerName)
	}
	settings := make(map[string]string)
	for _, v := range p.Spec.InitContainers[at].Env {
		settings[v.Name] = v.Value
	}
	patch, err := bootstrap(p, w, settings, at+1)
	if err != nil {
		return nil, err
	}
	patch = append(patch, setLabel(p.Metadata.Labels, labelInjected, "true")...)
	return &answer{outcome: already, patch: patch}, nil
}

// place returns the sidecar's position among the init containers. It comes first,
// since others may need Kafka, but after those that set up the network.
func (s *template) place(p *pod, w *wishes) (int, error) {
	at := 0
	for _, name := range w.startAfter {
		if p.initContainer(name) < 0 {
			return 0, fmt.Errorf("annotation %s: the pod has no init container %s", annotationAfter, name)
		}
	}
	for _, name := range slices.Concat(s.StartAfter, w.startAfter) {
		at = max(at, p.initContainer(name)+1)
	}
	return at, nil
}

// bootstrap sets the variables that hold Oncegate's address. It does so in the
// containers, and in the init containers from index first on.
func bootstrap(p *pod, w *wishes, settings map[string]string, first int) (patch []operation, err error) {
	if len(w.bootstrap) == 0 {
		return nil, nil
	}
	port, err := portOf("LISTEN_ADDRESS", settings)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(settings["LISTEN_ADDRESS"])
	if host == "" || host == "0.0.0.0" || host == "::" {
		host = "127.0.0.1"
	}
	address := net.JoinHostPort(host, strconv.Itoa(port))
	set := func(path string, containers []container, from int) {
		for i := from; i < len(containers); i++ {
			c := &containers[i]
			if len(w.containers) > 0 && !w.containers[c.Name] || c.RestartPolicy == "Always" && !w.containers[c.Name] {
				continue
			}
			patch = append(patch, c.set(fmt.Sprintf("%s/%d/env", path, i), w.bootstrap, address)...)
		}
	}
	set("/spec/containers", p.Spec.Containers, 0)
	set("/spec/initContainers", p.Spec.InitContainers, first)
	return patch, nil
}

// set gives a container variables that all have the same value. They come first, so
// that the container's other variables can refer to them.
func (c *container) set(path string, names []string, value string) (patch []operation) {
	if len(c.Env) == 0 {
		patch = append(patch, operation{"add", path, []any{}})
	}
	added := 0
	for _, name := range names {
		want := variable{Name: name, Value: value}
		switch i := slices.IndexFunc(c.Env, func(v variable) bool { return v.Name == name }); {
		case i < 0:
			patch = append(patch, operation{"add", path + "/0", want})
			added++
		case c.Env[i].Value != value || c.Env[i].ValueFrom != nil:
			patch = append(patch, operation{"replace", fmt.Sprintf("%s/%d", path, i+added), want})
		}
	}
	return patch
}

func portOf(name string, settings map[string]string) (int, error) {
	_, text, err := net.SplitHostPort(settings[name])
	if err != nil {
		return 0, fmt.Errorf("%s=%q is not host:port", name, settings[name])
	}
	port, err := strconv.Atoi(text)
	if err != nil || port < 1 || port > 65535 {
		return 0, fmt.Errorf("%s=%q has no port from 1 to 65535", name, settings[name])
	}
	return port, nil
}

func loopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// warnings returns warnings for the pod's author. kubectl prints them.
func warnings(p *pod, w *wishes, settings map[string]string, admin int) (all []string) {
	listen, _ := portOf("LISTEN_ADDRESS", settings)
	for i := range p.Spec.Containers {
		for _, port := range p.Spec.Containers[i].Ports {
			if port.ContainerPort == listen || port.ContainerPort == admin {
				all = append(all, fmt.Sprintf("container %s uses port %d, but the sidecar listens on it too", p.Spec.Containers[i].Name, port.ContainerPort))
			}
		}
	}
	drain, err := time.ParseDuration(settings["DRAIN_TIMEOUT"])
	if grace := p.Spec.TerminationGracePeriodSeconds; err == nil && grace != nil && time.Duration(*grace)*time.Second < drain {
		all = append(all, fmt.Sprintf("terminationGracePeriodSeconds=%d is less than DRAIN_TIMEOUT=%s: the sidecar may be killed before requests in flight are answered", *grace, drain))
	}
	// Only the names of settings are checked, and how rules for keys are written. Files,
	// and what a ConfigMap holds, are not known here.
	var names []string
	for _, name := range slices.Sorted(maps.Keys(w.settings)) {
		names = append(names, name+"="+w.settings[name])
	}
	_, misspelt, _ := config.Load(names)
	for _, warning := range misspelt {
		if strings.Contains(warning, "is not a setting") {
			all = append(all, warning)
		}
	}
	faults, doubts := config.RuleFaults(w.settings)
	for _, fault := range faults {
		all = append(all, "the sidecar will not start: "+fault)
	}
	all = append(all, doubts...)
	for i := range all {
		all[i] = "Oncegate: " + all[i]
	}
	return all
}
