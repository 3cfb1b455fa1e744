package telemetry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config"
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
		for _, from := range sources {
			if from.DeadLetter != letters.Topic || v.ruleOf(from.Topic) != rule {
				continue
			}
			letters.Written += written[from]
			command := restoreCommand(rule, from, prefix, broker)
			if command != "" && !slices.Contains(letters.Restore, command) && len(letters.Restore) < maxRestoreCommands {
				letters.Restore = append(letters.Restore, command)
			}
		}
		list[i].DeadLetters = letters
	}
}

// restoreCommand returns the dry run for the messages that are missing among these dead letters. It
// returns "" if none is known to be missing, or if nothing tells them from true repeats.
func restoreCommand(rule *proxy.RuleState, from counts.LetterSource, prefix, broker string) string {
	command := prefix + fmt.Sprintf("oncegate restore --brokers %s --dead-letter %s --topic %s", printable.ShellWord(broker), from.DeadLetter, printable.ShellWord(from.Topic))
	identity := identityOf(rule.Name)
	if identityOf(from.Rule) != identity { // the rule has been corrected
		// By their content, true repeats with a new time would look missing, too.
		if parts := strings.Split(identity, "+"); slices.Contains(parts, "content") || slices.Contains(parts, "key") {
			return ""
		}
		return command + " --by " + printable.ShellWord(identity) + " --dry-run"
	}
	if rule.Conflicts == 0 || rule.Rule.Compare == "" {
		return ""
	}
	// The command has the rule in front, so that it also works outside Oncegate's environment.
	text := fmt.Sprintf("%s %s enforce compare=%s window=%s dead-letter=%s", from.Topic, identity, rule.Rule.Compare, config.FormatDuration(rule.Window), from.DeadLetter)
	if rule.Rule.Precaution == "on" { // or a conflict could replace a newer value
		text += " precaution=on"
	}
	return "IDEMPOTENCY_KEYS=" + printable.ShellWord(text) + " " + command + " --conflicts --dry-run"
}

// identityOf returns the identity in a rule's name.
func identityOf(rule string) string {
	_, identity, _ := strings.Cut(rule, " ")
	return identity
}
