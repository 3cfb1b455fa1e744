package inject

import (
	"fmt"

	"github.com/oncegate/oncegate/internal/config/input"
)

// A response can be far larger than its pod: each variable is set in each container. And Kubernetes
// validates a pod only after the webhooks. So these limits come before anything is built.
const (
	maxContainers  = 500  // init containers included
	maxAnnotations = 500  // with Oncegate's prefix
	maxNames       = 100  // in one annotation
	maxNameBytes   = 253  // as for Kubernetes' objects
	maxVariables   = 2000 // that are set, in all containers together

	maxWarnings     = 100
	maxMessageBytes = 8 << 10 // of a warning or a refusal
)

// checkSize returns an error if a pod is too large to be reviewed.
func (p *pod) checkSize() error {
	if n := len(p.Spec.Containers) + len(p.Spec.InitContainers); n > maxContainers {
		return fmt.Errorf("the pod has %d containers, more than %d", n, maxContainers)
	}
	count, bytes := 0, 0
	for name, value := range p.Metadata.Annotations {
		if !isOurs(name) {
			continue
		}
		if len(name) > maxNameBytes {
			return fmt.Errorf("the name of the annotation %s is too long", input.Excerpt(name, maxNameBytes))
		}
		count++
		bytes += len(name) + len(value)
	}
	switch {
	case count > maxAnnotations:
		return fmt.Errorf("the pod has %d annotations that begin with %s, more than %d", count, prefix, maxAnnotations)
	case bytes > maxAnnotationBytes:
		return fmt.Errorf("the pod's annotations have more than the %d KiB that Kubernetes allows", maxAnnotationBytes>>10)
	}
	return nil
}

// shorten limits the number and the length of warnings.
func shorten(warnings []string) []string {
	if more := len(warnings) - maxWarnings; more > 0 {
		warnings = append(warnings[:maxWarnings], fmt.Sprintf("%sthere are %d more warnings", warningPrefix, more))
	}
	for i, text := range warnings {
		warnings[i] = input.Excerpt(text, maxMessageBytes)
	}
	return warnings
}
