package inject

import "fmt"

// namespace copies a namespace's annotation into a label of the same name, since the
// API server selects namespaces only by label. If the annotation is removed, the
// label is removed too.
func namespace(m *metadata) (*answer, error) {
	a := &answer{outcome: labelled}
	switch value, annotated := m.Annotations[annotationInject]; {
	case value == "true" || value == "false":
		a.patch = setLabel(m.Labels, annotationInject, value)
	case annotated:
		return nil, fmt.Errorf("annotation %s is %q: it must be true or false", annotationInject, value)
	case m.Labels[annotationInject] != "":
		a.patch = []operation{{Op: "remove", Path: "/metadata/labels/" + segment(annotationInject)}}
	}
	return a, nil
}
