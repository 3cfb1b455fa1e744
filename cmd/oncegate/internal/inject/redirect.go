package inject

import (
	"fmt"
	"maps"
)

// redirectName is the name of the init container that sets the firewall rules.
const redirectName = "oncegate-redirect"

// redirection is what a pod needs to have its connections redirected to the sidecar.
type redirection struct {
	// Container is the init container, without name and arguments.
	Container map[string]any `json:"container"`
	// User is the sidecar's user, whose connections are not redirected. It can't be the image's
	// default user, because many applications run as that user, too.
	User uint32 `json:"user"`
}

// allows returns an error if the connections of a pod can't be redirected. r may be nil.
func (r *redirection) allows(p *pod) error {
	if r == nil {
		return fmt.Errorf("annotation %s needs sidecar.redirect.enabled=true in the chart", annotationRedirect)
	}
	if p.Spec.HostNetwork {
		return fmt.Errorf("annotation %s can't be used with hostNetwork: it would redirect the connections of the whole node", annotationRedirect)
	}
	for _, mesh := range []string{"istio-proxy", "linkerd-proxy"} {
		if p.hasContainer(mesh) || p.initContainer(mesh) >= 0 {
			return fmt.Errorf("annotation %s can't be used with %s, which redirects connections too: use %s", annotationRedirect, mesh, annotationEnv)
		}
	}
	return nil
}

// containerFor returns the init container that redirects ports to a sidecar. It also gives the
// sidecar its user.
func (r *redirection) containerFor(sidecar map[string]any, ports string, settings map[string]string) (map[string]any, error) {
	_, to, err := addressOf(listenVar, settings)
	if err != nil {
		return nil, err
	}
	security := make(map[string]any)
	if old, ok := sidecar["securityContext"].(map[string]any); ok {
		maps.Copy(security, old)
	}
	security["runAsUser"] = r.User
	sidecar["securityContext"] = security

	c := map[string]any{
		"name": redirectName,
		"args": []string{"redirect", "--ports=" + ports, fmt.Sprint("--to=", to), fmt.Sprint("--user=", r.User)},
	}
	maps.Copy(c, r.Container)
	// An init container counts for the pod's QoS class, too.
	c["resources"] = sidecar["resources"]
	return c, nil
}
