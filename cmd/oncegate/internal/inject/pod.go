package inject

import "encoding/json"

// metadata holds the fields of an object's metadata that are used here.
type metadata struct {
	Labels          map[string]string
	Annotations     map[string]string
	OwnerReferences []struct{ Kind string }
}

// injectValue returns the object's value of oncegate.io/inject. The annotation takes
// precedence over the label.
func (m *metadata) injectValue() string {
	if value, ok := m.Annotations[annotationInject]; ok {
		return value
	}
	return m.Labels[annotationInject]
}

// pod holds the fields of a pod that are used here.
type pod struct {
	Metadata metadata
	Spec     struct {
		RestartPolicy                 string
		HostNetwork                   bool
		HostAliases                   []struct{ IP string }
		OS                            struct{ Name string }
		NodeSelector                  map[string]string
		TerminationGracePeriodSeconds *int64
		Resources                     *requirements
		InitContainers                []container
		Containers                    []container
		Volumes                       []struct{ Name string }
	}
}

// container holds the fields of a container that are used here.
type container struct {
	Name          string
	RestartPolicy string
	Env           []variable
	Ports         []containerPort
	Resources     *requirements
	StartupProbe  *probe
	LivenessProbe *probe
}

type containerPort struct {
	ContainerPort int
	Protocol      string // "" means TCP
}

type probe struct {
	Exec struct{ Command []string }
}

type variable struct {
	Name      string          `json:"name"`
	Value     string          `json:"value"`
	ValueFrom json.RawMessage `json:"valueFrom,omitempty"`
}

func (p *pod) windows() bool {
	return p.Spec.OS.Name == "windows" || p.Spec.NodeSelector["kubernetes.io/os"] == "windows"
}

// initContainer returns the index of an init container, or -1.
func (p *pod) initContainer(name string) int {
	for i := range p.Spec.InitContainers {
		if p.Spec.InitContainers[i].Name == name {
			return i
		}
	}
	return -1
}

func (p *pod) hasContainer(name string) bool {
	for i := range p.Spec.Containers {
		if p.Spec.Containers[i].Name == name {
			return true
		}
	}
	return false
}

func (p *pod) hasVolume(name string) bool {
	for _, v := range p.Spec.Volumes {
		if v.Name == name {
			return true
		}
	}
	return false
}
