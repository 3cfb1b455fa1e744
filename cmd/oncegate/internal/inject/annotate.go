package inject

import (
	"slices"
	"strings"
)

// annotationWarned holds the warnings about a pod, one on each line. They are needed there because
// the response to a review goes to the pod's creator, which is usually a controller. The sidecar
// reads the annotation, too.
//
// Its prefix differs from that of the other annotations. Older injectors refuse a pod that has an
// unknown annotation with their prefix, and they still review pods during an upgrade.
const annotationWarned = "injector.oncegate.io/warnings"

const (
	// maxAnnotationBytes is Kubernetes' limit for all annotations of an object, in bytes.
	maxAnnotationBytes = 256 << 10
	// maxWarningBytes limits the annotation, in bytes. It becomes a variable, whose size Linux limits.
	maxWarningBytes = 16 << 10
)

// annotate returns the patch operations that record a decision's warnings on its pod.
func annotate(m *metadata, a *decision) []operation {
	old, has := m.Annotations[annotationWarned]
	var lines []string
	if a.outcome == already && old != "" { // otherwise it was copied from another pod
		lines = strings.Split(old, "\n")
	}
	room := m.roomForWarnings() - len(strings.Join(lines, "\n"))
	for _, w := range a.warnings {
		line := strings.Join(strings.Fields(strings.TrimPrefix(w, warningPrefix)), " ")
		if len(line) < room && !slices.Contains(lines, line) {
			lines = append(lines, line)
			room -= len(line) + 1
		}
	}
	const path = "/metadata/annotations"
	text := strings.Join(lines, "\n")
	switch {
	case text == old:
		return nil
	case text == "" && has:
		return []operation{{Op: "remove", Path: path + "/" + segment(annotationWarned)}}
	case m.Annotations == nil:
		return []operation{{"add", path, map[string]string{annotationWarned: text}}}
	default:
		return []operation{{"add", path + "/" + segment(annotationWarned), text}}
	}
}

// roomForWarnings returns how many bytes the annotation may have.
func (m *metadata) roomForWarnings() int {
	room := maxAnnotationBytes - len(annotationWarned)
	for name, value := range m.Annotations {
		if name != annotationWarned {
			room -= len(name) + len(value)
		}
	}
	return min(room, maxWarningBytes)
}
