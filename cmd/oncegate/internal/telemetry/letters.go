package telemetry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/sorting"
)

// DeadLetters are the messages that a rule's topics have in its dead-letter topic.
type DeadLetters struct {
	Topic   string `json:"topic"`
	Written uint64 `json:"written"` // since Oncegate's start, also under earlier rules
	// Restore has the commands that put them back, one for each of the first topics.
	Restore []string `json:"restore"`
}

const (
	maxRestoreCommands = 5
	// realID stands in a command for the identity that the user has yet to find.
	realID = "REAL-ID"
)

// addDeadLetters sets the dead letters of each rule that has a topic for them. broker is the address of any broker.
func addDeadLetters(list []Rule, v *scene, written map[counts.LetterSource]uint64, broker string) {
	sources := sorting.Sorted(maps.Keys(written), func(a, b counts.LetterSource) int { return strings.Compare(a.Topic, b.Topic) })
	for i := range list {
		rule := &v.rules[i]
		if rule.Rule.DeadLetter == "" {
			continue
		}
		letters := &DeadLetters{Topic: rule.Rule.DeadLetter, Restore: []string{}}
		var topics []string
		by := make(map[string]string) // by topic, if its rule has been corrected
		for _, from := range sources {
			if from.DeadLetter != letters.Topic || v.ruleOf(from.Topic) != rule {
				continue
			}
			letters.Written += written[from]
			topics = append(topics, from.Topic)
			if identityOf(from.Rule) != identityOf(rule.Name) {
				by[from.Topic] = quoted(identityOf(rule.Name))
			}
		}
		topics = slices.Compact(topics)
		for _, topic := range topics[:min(len(topics), maxRestoreCommands)] {
			letters.Restore = append(letters.Restore, fmt.Sprintf("oncegate restore --brokers %s --dead-letter %s --topic %s --by %s",
				quoted(broker), letters.Topic, quoted(topic), cmp.Or(by[topic], realID)))
		}
		list[i].DeadLetters = letters
	}
}

// identityOf returns the identity in a rule's name.
func identityOf(rule string) string {
	_, identity, _ := strings.Cut(rule, " ")
	return identity
}

// quoted returns a text as one word for a shell.
func quoted(text string) string {
	isSpecial := func(c rune) bool {
		return !strings.ContainsRune("+-.:_", c) && (c < '0' || c > '9') && (c < 'A' || c > 'Z') && (c < 'a' || c > 'z')
	}
	if !strings.ContainsFunc(text, isSpecial) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
