package telemetry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/sorting"
	"github.com/oncegate/oncegate/proxy"
)

// DeadLetters are the messages that a rule's topics have in its dead-letter topic.
type DeadLetters struct {
	Topic   string `json:"topic"`
	Written uint64 `json:"written"` // since Oncegate's start, also under earlier rules
	// Restore has the dry runs that tell which are missing, for the first topics. It is empty without a conflict or a
	// corrected identity. No command writes, since a sender may have sent its message again with a new id.
	Restore []string `json:"restore"`
	// OpenConflicts is the metric open_conflicts, or null if that is absent.
	OpenConflicts *int `json:"open_conflicts"`
}

const maxRestoreCommands = 5

// addDeadLetters sets the dead letters of each rule that has a topic for them. broker is the address of any broker, and
// prefix has the settings to reach it.
func addDeadLetters(list []Rule, v *scene, written map[counts.LetterSource]uint64, prefix, broker string) {
	sources := sorting.Sorted(maps.Keys(written), func(a, b counts.LetterSource) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), strings.Compare(a.Rule, b.Rule))
	})
	for i := range list {
		rule := &v.rules[i]
		if rule.Rule.DeadLetter == "" {
			continue
		}
		letters := &DeadLetters{Topic: rule.Rule.DeadLetter, Restore: []string{}}
		if open := v.open[rule.Name]; open != nil {
			letters.OpenConflicts = &open.Open
			for _, topic := range open.Topics { // any Oncegate may have skipped them
				letters.addCommand(commandForConflicts(rule, topic, prefix, broker))
			}
		}
		for _, from := range sources {
			if from.DeadLetter != letters.Topic || v.ruleOf(from.Topic) != rule {
				continue
			}
			letters.Written += written[from]
			if identityOf(from.Rule) != identityOf(rule.Name) {
				letters.addCommand(commandAfterCorrection(rule, from.Topic, prefix, broker))
			} else if rule.Conflicts > 0 && rule.Rule.Compare != "" {
				letters.addCommand(commandForConflicts(rule, from.Topic, prefix, broker))
			}
		}
		list[i].DeadLetters = letters
	}
}

func (l *DeadLetters) addCommand(command string) {
	if command != "" && !slices.Contains(l.Restore, command) && len(l.Restore) < maxRestoreCommands {
		l.Restore = append(l.Restore, command)
	}
}

func restoreCommand(rule *proxy.RuleState, topic, prefix, broker string) string {
	return prefix + fmt.Sprintf("oncegate restore --brokers %s --dead-letter %s --topic %s", printable.ShellWord(broker), rule.Rule.DeadLetter, printable.ShellWord(topic))
}

// commandAfterCorrection returns the dry run for what an earlier identity has skipped, or "" if nothing tells that from true repeats.
func commandAfterCorrection(rule *proxy.RuleState, topic, prefix, broker string) string {
	identity := identityOf(rule.Name)
	// By their content, true repeats with a new time would look missing, too.
	if parts := strings.Split(identity, "+"); slices.Contains(parts, "content") || slices.Contains(parts, "key") {
		return ""
	}
	return withRule(rule, topic, restoreCommand(rule, topic, prefix, broker)+" --by "+printable.ShellWord(identity)+" --dry-run")
}

func commandForConflicts(rule *proxy.RuleState, topic, prefix, broker string) string {
	return withRule(rule, topic, restoreCommand(rule, topic, prefix, broker)+" --conflicts --dry-run")
}

// withRule puts a rule with compare= in front of a command. Then that knows conflicts and decisions outside Oncegate's environment, too.
func withRule(rule *proxy.RuleState, topic, command string) string {
	if rule.Rule.Compare == "" {
		return command
	}
	text := fmt.Sprintf("%s %s enforce compare=%s window=%s dead-letter=%s", topic, identityOf(rule.Name), rule.Rule.Compare, config.FormatDuration(rule.Window), rule.Rule.DeadLetter)
	if rule.Rule.Precaution == "on" { // or a conflict could replace a newer value
		text += " precaution=on"
	}
	return config.RulesForShell(text, match.Deliveries(rule.Rule.Deliveries)) + command
}

// identityOf returns the identity in a rule's name.
func identityOf(rule string) string {
	_, identity, _ := strings.Cut(rule, " ")
	return identity
}
