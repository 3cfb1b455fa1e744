package records

import "strings"

// DeadLetter is the last option in the text of a rule's parts. The name of the dead-letter topic follows it.
const DeadLetter = " dead-letter="

// CutDeadLetter splits the text of a rule's parts. topic is "" if the rule has no dead-letter topic.
func CutDeadLetter(text string) (rest, topic string) {
	rest, topic, _ = strings.Cut(text, DeadLetter)
	return rest, topic
}
