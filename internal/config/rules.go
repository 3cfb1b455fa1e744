package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// Rules are separated by semicolons or new lines. A word that begins with # starts a comment,
// which ends with the line.
type Rules []Rule

// UnmarshalText implements encoding.TextUnmarshaler. It accepts any text and parses nothing,
// because rules depend on other settings. readRules parses them.
func (*Rules) UnmarshalText([]byte) error { return nil }

// String returns the rules as they are written in the setting.
func (all Rules) String() string {
	texts := make([]string, len(all))
	for i, r := range all {
		texts[i] = r.String()
	}
	return strings.Join(texts, "; ")
}

// allValid reports whether there are rules, and all of them could be parsed.
func (all Rules) allValid() bool { return len(all) > 0 && !slices.Contains(all, Rule{}) }

// Warnings returns what is accepted in the rules, but is probably a mistake.
func (all Rules) Warnings() (warnings []string) {
	for i, r := range all {
		for _, doubt := range r.Topics.Doubts() {
			warnings = append(warnings, fmt.Sprintf("rule %d for idempotency keys: %s", i+1, doubt.Why))
		}
		if doubt := r.compareDoubt(); doubt != "" {
			warnings = append(warnings, fmt.Sprintf("rule %d for idempotency keys: in compare=, %s", i+1, doubt))
		}
		if doubt := r.headerDoubt(); doubt != "" {
			warnings = append(warnings, fmt.Sprintf("rule %d for idempotency keys: %s", i+1, doubt))
		}
	}
	return warnings
}

// HasRules reports whether there are rules, or a file that may get some.
func (c *Config) HasRules() bool { return len(c.IdempotencyKeys) > 0 || c.IdempotencyKeysFile != "" }

// readRules reads the rules from IDEMPOTENCY_KEYS, or from IDEMPOTENCY_KEYS_FILE if that is set.
func (c *Config) readRules(values map[string]string) (faults Faults) {
	switch {
	case c.IdempotencyKeysFile == "":
		c.IdempotencyKeys, faults = parseRules("IDEMPOTENCY_KEYS", values["IDEMPOTENCY_KEYS"], values)
	case values["IDEMPOTENCY_KEYS"] != "":
		faults = Faults{"IDEMPOTENCY_KEYS and IDEMPOTENCY_KEYS_FILE are set: set one of them"}
	default:
		c.IdempotencyKeys, faults = readRulesFile(values)
	}
	return faults
}

// ReadRules reads the rules in IDEMPOTENCY_KEYS_FILE again. environ is what the other
// settings were loaded from.
func ReadRules(environ []string) (Rules, error) {
	r, _ := complete(environ)
	rules, faults := readRulesFile(r.values)
	faults = append(faults, unnamedStoreFaults(rules, r.values)...)
	if rules.NeedRegistry() {
		faults = append(faults, r.config.checkRegistry(r)...)
	}
	if len(faults) > 0 {
		return nil, errors.New(strings.Join(faults, "; "))
	}
	return rules, nil
}

func readRulesFile(values map[string]string) (Rules, Faults) {
	text, err := input.ReadText(values["IDEMPOTENCY_KEYS_FILE"])
	if err != nil {
		return nil, Faults{"IDEMPOTENCY_KEYS_FILE: " + err.Error()}
	}
	return parseRules("IDEMPOTENCY_KEYS_FILE", string(text), values)
}

// assignment matches a line that was copied from a shell, an environment file or YAML. No topic has = or : in its name.
var assignment = regexp.MustCompile(`^(?:export +)?IDEMPOTENCY_KEYS *[=:](.*)$`)

// parseRules parses rules, and returns a fault for each wrong one. setting names their source. A
// rule that can't be parsed is the zero Rule.
func parseRules(setting, text string, values map[string]string) (all Rules, faults Faults) {
	if text == "" {
		return nil, nil
	}
	var deliveries match.Deliveries
	_ = deliveries.UnmarshalText([]byte(values["IDEMPOTENCY_DELIVERY_HEADERS"])) // the setting reports its own fault
	window, _ := input.Duration(values["IDEMPOTENCY_WINDOW"])                    // likewise
	comment := regexp.MustCompile(`(^|[\s\pZ;])#.*`)
	lines := strings.Split(text, "\n")
	var earlier match.Earlier
	for i, line := range lines {
		line = comment.ReplaceAllString(input.Trim(line), "")
		if found := assignment.FindStringSubmatch(line); found != nil {
			rules := strings.Trim(input.Trim(found[1]), quotes)
			faults = append(faults, fmt.Sprintf("%s, line %d: it sets a variable, but only rules belong here: write %s", setting, i+1, cmp.Or(rules, exampleRule)))
			continue
		}
		for one := range strings.SplitSeq(line, ";") {
			if input.Trim(one) == "" {
				continue
			}
			r, err := parseRule(one)
			if err != nil {
				r = Rule{}
			} else {
				r.Deliveries, r.DefaultWindow = deliveries, window
				err = all.admit(r, &earlier, values)
			}
			earlier.Add(r.Topics)
			all = append(all, r)
			if err != nil {
				at := fmt.Sprintf("%s, rule %d", setting, len(all))
				if len(lines) > 1 && i+1 != len(all) {
					at += fmt.Sprintf(" in line %d", i+1)
				}
				faults = append(faults, at+": "+err.Error())
			}
		}
	}
	return all, faults
}

// admit returns an error if a rule can't follow the rules in all, or does not fit the other
// settings. earlier holds the topics of all.
func (all Rules) admit(r Rule, earlier *match.Earlier, values map[string]string) error {
	switch {
	case r.By == "content" && r.Window == 0 && values["IDEMPOTENCY_WINDOW"] == "":
		return errors.New("content needs IDEMPOTENCY_WINDOW, or window= in the rule: set it to the time after which an equal message counts as a new one, such as 10m")
	case r.NeedsRegistry() && values[registryURL] == "":
		return fmt.Errorf("%s needs the schemas of the records: set %s, such as https://registry:8081", r.readsSchemas(), registryURL)
	}
	if n, hidden := earlier.Hides(r.Topics); hidden {
		return fmt.Errorf("it is never used, since rule %d names %s before: the first rule that names a topic counts, so move it up or remove it", n+1, all[n].Topics)
	}
	return nil
}
