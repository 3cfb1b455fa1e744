package config

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/match"
)

// KeyRule says what makes the records of some topics unique.
type KeyRule struct {
	Topics  match.Topics
	By      string // "header", "key", "content" or "parts"
	Header  string // for "header": its exact name
	Parts   string // for "parts": the identity in its canonical text
	Enforce bool   // otherwise records are only counted

	Window          time.Duration // window=; 0 stands for IDEMPOTENCY_WINDOW
	RejectConflicts bool          // conflict=reject
	RejectMissing   bool          // missing=reject

	// Deliveries is IDEMPOTENCY_DELIVERY_HEADERS, which holds for all rules.
	Deliveries match.Deliveries

	fault string // why the rule can't be used
}

// KeyRules are separated by semicolons or new lines.
type KeyRules []KeyRule

// UnmarshalText implements encoding.TextUnmarshaler. It takes any text, so that faults can
// report what is wrong with each rule.
func (all *KeyRules) UnmarshalText(b []byte) error {
	for _, text := range strings.FieldsFunc(string(b), func(c rune) bool { return c == ';' || c == '\n' }) {
		if words := strings.Fields(text); len(words) > 0 {
			*all = append(*all, parseRule(words))
		}
	}
	return nil
}

func parseRule(words []string) KeyRule {
	if len(words) > 3 && (strings.HasSuffix(words[0], ",") || strings.ContainsAny(words[1][:1], ",!")) {
		return KeyRule{fault: "separate topics by commas, without spaces, as in payments-*,!*-retry*"}
	}
	if len(words) != 3 {
		return KeyRule{fault: "a rule has three words: topics, what makes a record unique, and observe or enforce"}
	}
	r := KeyRule{Topics: match.Topics(words[0]), By: words[1], Enforce: words[2] == "enforce"}
	if name, ok := strings.CutPrefix(r.By, "header:"); ok && name != "" {
		r.By, r.Header = "header", name
	}
	switch err := r.Topics.Check(); {
	case err != nil:
		r.fault = err.Error()
	case r.By != "key" && r.By != "content" && r.Header == "":
		r.fault = fmt.Sprintf("%q does not say what makes a record unique: use header:NAME, key or content", words[1])
	case !r.Enforce && words[2] != "observe":
		r.fault = fmt.Sprintf("%q is neither observe nor enforce", words[2])
	}
	return r
}

// String returns the rules as the setting has them.
func (all KeyRules) String() string {
	var texts []string
	for _, r := range all {
		by, what := r.By, "observe"
		if r.Header != "" {
			by += ":" + r.Header
		}
		if r.Enforce {
			what = "enforce"
		}
		texts = append(texts, string(r.Topics)+" "+by+" "+what)
	}
	return strings.Join(texts, "; ")
}

// readKeyRules checks the rules. It reads them from IDEMPOTENCY_KEYS_FILE if that is set.
func (c *Config) readKeyRules(values map[string]string) Faults {
	if c.IdempotencyKeysFile == "" {
		c.IdempotencyKeys.setDeliveries(values)
		return c.IdempotencyKeys.faults("IDEMPOTENCY_KEYS", values)
	}
	if values["IDEMPOTENCY_KEYS"] != "" {
		return Faults{"IDEMPOTENCY_KEYS and IDEMPOTENCY_KEYS_FILE are set: set one of them"}
	}
	var faults Faults
	c.IdempotencyKeys, faults = readKeyRules(string(c.IdempotencyKeysFile), values)
	return faults
}

// ReadKeyRules reads the rules in IDEMPOTENCY_KEYS_FILE again. environ is what the other
// settings were loaded from.
func ReadKeyRules(environ []string) (KeyRules, error) {
	values := valuesOf(environ)
	rules, faults := readKeyRules(values["IDEMPOTENCY_KEYS_FILE"], values)
	if len(faults) > 0 {
		return nil, errors.New(strings.Join(faults, "; "))
	}
	return rules, nil
}

func readKeyRules(path string, values map[string]string) (rules KeyRules, faults Faults) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, Faults{"IDEMPOTENCY_KEYS_FILE: " + err.Error()}
	}
	_ = rules.UnmarshalText(text) // faults has its errors
	rules.setDeliveries(values)
	return rules, rules.faults("IDEMPOTENCY_KEYS_FILE", values)
}

// RuleFaults returns the faults of IDEMPOTENCY_KEYS and IDEMPOTENCY_DELIVERY_HEADERS that no other
// setting can repair. values are some of the settings, by name.
func RuleFaults(values map[string]string) Faults {
	var rules KeyRules
	_ = rules.UnmarshalText([]byte(values["IDEMPOTENCY_KEYS"])) // faults has its errors
	faults := rules.faults("IDEMPOTENCY_KEYS", map[string]string{"IDEMPOTENCY_WINDOW": "may be set elsewhere"})
	return append(faults, find("IDEMPOTENCY_DELIVERY_HEADERS").parse(new(Config), values)...)
}

// setDeliveries gives each rule the headers in IDEMPOTENCY_DELIVERY_HEADERS.
func (all KeyRules) setDeliveries(values map[string]string) {
	for i := range all {
		_ = all[i].Deliveries.UnmarshalText([]byte(values["IDEMPOTENCY_DELIVERY_HEADERS"])) // the setting reports its own fault
	}
}

// faults returns what is wrong with the rules. setting is where they come from.
func (all KeyRules) faults(setting string, values map[string]string) (faults Faults) {
	var before []match.Topics
	for i, r := range all {
		switch at := fmt.Sprintf("%s, rule %d: ", setting, i+1); {
		case r.fault != "":
			faults = append(faults, at+r.fault)
		case r.By == "content" && values["IDEMPOTENCY_WINDOW"] == "":
			faults = append(faults, at+"content needs IDEMPOTENCY_WINDOW: set it to the time after which an equal message counts as a new one, such as 10m")
		default:
			if n, hidden := r.Topics.HiddenBy(before); hidden {
				faults = append(faults, fmt.Sprintf("%sit is never used, since rule %d names %s before", at, n+1, before[n]))
			}
		}
		before = append(before, r.Topics)
	}
	return faults
}
