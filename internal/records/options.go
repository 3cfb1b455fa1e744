package records

import "strings"

// DeadLetter comes last in the text of the parts in a rule that has a dead-letter topic. The topic's name follows.
const DeadLetter = " dead-letter="

// CutDeadLetter splits the text of a rule's parts. topic is "" if the rule has no dead-letter topic.
func CutDeadLetter(text string) (rest, topic string) {
	rest, topic, _ = strings.Cut(text, DeadLetter)
	return rest, topic
}
