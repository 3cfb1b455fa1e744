package notice

import (
	"cmp"
	"strings"
)

// OnlyIfKept follows each advice to add a part to an id. With a part that changes at each attempt, no repeat is recognised.
const OnlyIfKept = "but only if a true repeat keeps it"

// Advice returns a next step with a link to the kind's help. An empty step stands for the kind's remedy. No link is added if
// the step has its own, or if there is no more to read.
func (k *Kind) Advice(step string) string {
	step = cmp.Or(step, k.Remedy)
	if step == "" || k.Help == "" || strings.Contains(step, "docs/") {
		return step
	}
	return step + " (docs/reference/messages.md#" + anchorOf(string(k.section)) + ")"
}

func anchorOf(heading string) string {
	return strings.ReplaceAll(strings.ReplaceAll(strings.ToLower(heading), ",", ""), " ", "-")
}
