package inject

import (
	"fmt"
	"strconv"

	"github.com/oncegate/oncegate/internal/config/input"
)

// namespace copies a namespace's annotation into a label of the same name, since the
// API server selects namespaces only by label. If the annotation is removed, the
// label is removed too.
// Without a label to select by, all pods would depend on the injector.
func namespace(m *metadata) (*decision, error) {
	a := &decision{outcome: labelled}
	value, annotated := m.Annotations[annotationInject]
	asks, err := input.Switch(value)
	switch {
	case annotated && err == nil:
		clean := strconv.FormatBool(asks)
		a.patch = setLabel(m.Labels, annotationInject, clean)
		// While the two differ, each change of the namespace needs the injector.
		if value != clean {
			a.patch = append(a.patch, operation{"replace", "/metadata/annotations/" + segment(annotationInject), clean})
		}
	case annotated:
		return nil, fmt.Errorf("annotation %s is %q: it must be true or false", annotationInject, value)
	case m.Labels[annotationInject] != "":
		a.patch = []operation{{Op: "remove", Path: "/metadata/labels/" + segment(annotationInject)}}
	}
	return a, nil
}
