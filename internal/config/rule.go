package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// Rule says what makes the records of some topics unique. It is written as
//
//	TOPICS IDENTITY observe|enforce [option=value ...]
type Rule struct {
	Topics  match.Topics
	By      string // "header", "key", "content" or "parts"
	Header  string // for "header": its exact name
	Parts   string // for "parts": the identity in its canonical text
	Enforce bool   // otherwise records are only counted

	Window          time.Duration // window=; 0 stands for IDEMPOTENCY_WINDOW
	RejectConflicts bool          // conflict=reject
	DropConflicts   bool          // conflict=drop
	Compare         string        // compare=: the parts in which a conflict differs, in their canonical text
	Ignore          string        // ignore=: the parts in which a repeat may differ, likewise
	RejectMissing   bool          // missing=reject
	OnCompacted     bool          // compacted=enforce
	Precaution      string        // precaution=: "on", "off", or "" for auto
	DeadLetter      string        // dead-letter=: the topic for the records that the rule skips; "" for none

	// These settings apply to all rules.
	Deliveries    match.Deliveries // IDEMPOTENCY_DELIVERY_HEADERS
	DefaultWindow time.Duration    // IDEMPOTENCY_WINDOW; 0 if it is not set
}

// Identity returns the rule's second word.
func (r Rule) Identity() string {
	switch r.By {
	case "header":
		return "header:" + r.Header
	case "parts":
		return r.Parts
	}
	return r.By
}

// Mode returns the rule's third word.
func (r Rule) Mode() string {
	if r.Enforce {
		return "enforce"
	}
	return "observe"
}

// String returns the rule as it is written in the setting, without the options that have their
// defaults.
func (r Rule) String() string {
	text := string(r.Topics) + " " + r.Identity() + " " + r.Mode()
	if r.Window > 0 {
		text += " window=" + FormatDuration(r.Window)
	}
	if r.Compare != "" {
		text += " compare=" + r.Compare
	}
	if r.Ignore != "" {
		text += " ignore=" + r.Ignore
	}
	if r.RejectConflicts {
		text += " conflict=reject"
	}
	if r.DropConflicts {
		text += " conflict=drop"
	}
	if r.RejectMissing {
		text += " missing=reject"
	}
	if r.OnCompacted {
		text += " compacted=enforce"
	}
	if r.Precaution != "" {
		text += " precaution=" + r.Precaution
	}
	if r.DeadLetter != "" && !match.IsOwnLetters(r.DeadLetter) {
		text += " dead-letter=" + r.DeadLetter
	}
	return text
}

const (
	exampleRule = "payments-* json:id enforce window=7d"
	quotes      = "\"'`“”‘’"
)

// parseRule reads one rule. Its error says what to write.
func parseRule(text string) (r Rule, err error) {
	words := strings.Fields(input.Trim(text))
	if err := checkQuotes(words); err != nil {
		return r, err
	}
	if len(words) > 3 && (strings.HasSuffix(words[0], ",") || strings.ContainsAny(words[1][:1], ",!")) {
		return r, errors.New("separate topics by commas, without spaces, as in payments-*,!*-retry*")
	}
	words = joinParts(words)
	if err := checkOrder(words); err != nil {
		return r, err
	}
	r.Topics = match.Topics(words[0])
	r.Enforce = strings.EqualFold(words[2], "enforce")
	if err := checkTopics(r.Topics); err != nil {
		return r, err
	}
	if err := r.setIdentity(words[1]); err != nil {
		return r, err
	}
	if !isMode(words[2]) {
		return r, fmt.Errorf("%q is neither observe nor enforce", words[2])
	}
	return r, r.setOptions(words[3:])
}

func isMode(word string) bool {
	return strings.EqualFold(word, "observe") || strings.EqualFold(word, "enforce")
}

// checkQuotes refuses words in quotes. It leaves quotes inside an identity to identity.Parse.
func checkQuotes(words []string) error {
	bare := make([]string, len(words))
	for i, word := range words {
		bare[i] = strings.Trim(word, quotes)
		name, value, isOption := strings.Cut(bare[i], "=")
		switch {
		case i == 1 && strings.TrimLeft(word, quotes) == word:
			bare[i] = word
		case i == 0:
			bare[i] = withoutQuotes(word)
		case isOption && i > 1 && takesParts(strings.ToLower(name)) && strings.TrimLeft(word, quotes) == word && strings.TrimLeft(value, quotes) == value:
			bare[i] = word
		case isOption && i > 1:
			bare[i] = name + "=" + withoutQuotes(value)
		}
	}
	if !slices.Equal(bare, words) {
		return fmt.Errorf("a rule has no quotes: write %s", strings.Join(bare, " "))
	}
	return nil
}

func withoutQuotes(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(c rune) bool { return strings.ContainsRune(quotes, c) }), "")
}

// joinParts makes one word of an identity that has spaces around its +.
func joinParts(words []string) []string {
	for len(words) > 3 && !isMode(words[2]) && (strings.HasSuffix(words[1], "+") || strings.HasPrefix(words[2], "+")) {
		words = slices.Replace(words, 1, 3, words[1]+words[2])
	}
	return words
}

// checkOrder returns an error unless the words can be topics, an identity, a mode and options.
func checkOrder(words []string) error {
	if len(words) > 2 {
		if mode, _, comma := strings.Cut(words[2], ","); comma && isMode(mode) {
			return fmt.Errorf("%s has a comma after it: separate options by spaces, and rules by semicolons", mode)
		}
	}
	var options, modes, others []string
	for _, word := range words {
		name, _, has := strings.Cut(word, "=")
		switch {
		case has && !strings.Contains(name, ":"):
			options = append(options, word)
		case isMode(word):
			modes = append(modes, word)
		default:
			others = append(others, word)
		}
	}
	switch mode := slices.IndexFunc(words, isMode); {
	case len(words) >= 3 && isMode(words[2]) && !isMode(words[1]) && !slices.Contains(options, words[0]) && !slices.Contains(options, words[1]):
		return nil
	case len(modes) == 1 && len(others) == 2:
		return fmt.Errorf("its words are in the wrong order: write %s", strings.Join(slices.Concat(others, modes, options), " "))
	case len(modes) == 0 && len(others) == 2 && len(options) > 0:
		return fmt.Errorf("it lacks observe or enforce: write %s", strings.Join(slices.Concat(others, []string{"observe"}, options), " "))
	case len(options) == len(words):
		return fmt.Errorf("%s stands alone: options belong to a rule, on its line and before its semicolon, as in %s", words[0], exampleRule)
	case len(words) < 3 || mode > 2:
		return fmt.Errorf("a rule has three words: topics, what makes a record unique, and observe or enforce; options may follow, as in %s", exampleRule)
	}
	return nil // one of the three is wrong
}

func checkTopics(topics match.Topics) error {
	suggestion, isRegexp := topics.FromRegexp()
	switch {
	case suggestion != "":
		return fmt.Errorf("%s looks like a regular expression, but topics are a list of names, with * for any characters: write for example %s", topics, suggestion)
	case isRegexp:
		return fmt.Errorf("%s looks like a regular expression, but topics are a list of names, with * for any characters and ! to exclude, as in orders,payments-*,!*-retry*", topics)
	}
	return topics.Check()
}

// maxWindow keeps sums of times far from an overflow.
const maxWindow = 3650 * day

// setOptions reads the words after the mode. They may have spaces around = and +, and commas between them.
func (r *Rule) setOptions(words []string) error {
	text := regexp.MustCompile(` ?= ?`).ReplaceAllString(strings.Join(words, " "), "=")
	hasMode := slices.ContainsFunc(strings.Fields(text), isMode)
	text = regexp.MustCompile(`(?i)(window=[0-9.]+) ([A-Za-z]+)( |,|$)`).ReplaceAllString(text, "$1$2$3") // 7 days
	text = regexp.MustCompile(` ?\+ ?`).ReplaceAllString(text, "+")
	var given []string
	for _, option := range strings.FieldsFunc(text, func(c rune) bool { return c == ' ' || c == ',' }) {
		name, value, has := strings.Cut(option, "=")
		name = strings.ToLower(name)
		if !has && hasMode {
			return errors.New("it has observe or enforce twice: separate rules by semicolons or new lines")
		}
		if !has && len(given) > 0 && takesParts(given[len(given)-1]) && isPart(option) {
			return fmt.Errorf("%s stands alone: join the parts of %s= by +, as in %[2]s=%s+%[1]s", option, given[len(given)-1], r.Compare+r.Ignore)
		}
		if slices.Contains(given, name) {
			return fmt.Errorf("it has %s= twice: remove one", name)
		}
		given = append(given, name)
		if err := r.setOption(name, value); err != nil {
			return err
		}
		if r.Compare != "" && r.Ignore != "" {
			return errors.New("compare= and ignore= exclude each other: compare= names all that counts, and ignore= all that does not")
		}
	}
	return nil
}

// takesParts reports whether an option's value is written like an identity.
func takesParts(name string) bool { return name == "compare" || name == "ignore" }

func (r *Rule) setOption(name, value string) (err error) {
	switch name {
	case "window":
		r.Window, err = ParseDuration(value)
		if err != nil {
			return fmt.Errorf("window=%s can't be used: %w", value, err)
		}
		if r.Window < time.Millisecond || r.Window > maxWindow {
			return fmt.Errorf("window=%s can't be used: it must be from 1ms to %s, such as 7d", value, FormatDuration(maxWindow))
		}
	case "conflict":
		if r.hasContent() {
			return fmt.Errorf("conflict= has no effect, since %s includes the content, and other content makes a new message: remove the option, or name only the id", r.Identity())
		}
		r.RejectConflicts, err = rejects(name, value, "drop")
		r.DropConflicts = !r.RejectConflicts
	case "compare":
		return r.setCompare(value)
	case "ignore":
		return r.setIgnore(value)
	case "missing":
		if r.By == "content" {
			return errors.New("missing= has no effect, since every record has content: remove the option")
		}
		r.RejectMissing, err = rejects(name, value, "store")
	case "compacted":
		if !r.onlyKeyOrContent() {
			return fmt.Errorf("compacted= has no effect, since %s applies to compacted topics anyway: remove the option", r.Identity())
		}
		word, err := input.Word(value, "enforce", "skip")
		if err != nil {
			return fmt.Errorf("compacted=%s can't be used: write compacted=skip or compacted=enforce", value)
		}
		r.OnCompacted = word == "enforce"
	case "precaution":
		return r.setPrecaution(value)
	case "dead-letter":
		return r.setDeadLetter(value)
	case "dlq", "dlt":
		return fmt.Errorf("%q is not an option; did you mean dead-letter=%s?", name, value)
	default:
		for _, known := range []string{"window", "conflict", "missing", "compacted", "compare", "ignore", "precaution", "dead-letter"} {
			if strings.Contains(name, known) && value != "" || input.Edits(name, known) <= 2 {
				return fmt.Errorf("%q is not an option; did you mean %s=%s?", name, known, value)
			}
		}
		return fmt.Errorf("%q is not an option: use window=TIME, ignore=PARTS, compare=PARTS, conflict=drop, conflict=reject, missing=store, missing=reject, compacted=enforce, precaution=on, precaution=off or dead-letter=TOPIC; a comment begins with #", name)
	}
	return err
}

func (r *Rule) setPrecaution(value string) error {
	word, err := input.Word(value, "on", "off", "auto")
	switch {
	case err != nil:
		return fmt.Errorf("precaution=%s can't be used: write precaution=on, precaution=off or precaution=auto", value)
	case r.onlyKeyOrContent():
		return fmt.Errorf("precaution= has no effect, since %s can't tell an old value from a new one: remove the option, or name an id", r.Identity())
	case word != "auto":
		r.Precaution = word
	}
	return nil
}

// topicName matches the names that Kafka accepts, and "." and "..".
var topicName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)

// internalTopics are the topics that only the brokers write to.
var internalTopics = []string{"__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"}

func (r *Rule) setDeadLetter(topic string) error {
	switch {
	case !topicName.MatchString(topic), topic == ".", topic == "..":
		return fmt.Errorf("dead-letter=%s can't be used: name one topic, with up to 249 letters, digits, dots, hyphens and underscores, as in dead-letter=payments-skipped", topic)
	case match.IsOwnLetters(topic):
		return fmt.Errorf("dead-letter=%s can't be used: Oncegate keeps such names for its own topics; remove the option, or name another topic", topic)
	case slices.Contains(internalTopics, topic):
		return fmt.Errorf("dead-letter=%s can't be used: that topic belongs to Kafka; name one of your own", topic)
	case slices.Contains(strings.Split(string(r.Topics), ","), topic):
		return fmt.Errorf("dead-letter=%s can't be used: it is one of the rule's own topics; name another, such as %[1]s-skipped", topic)
	case r.Topics.Has(topic):
		return fmt.Errorf("dead-letter=%s can't be used: it is one of the rule's own topics; name another, or exclude it with %s,!%[1]s", topic, r.Topics)
	}
	r.DeadLetter = topic
	return nil
}

// rejects reads an option that is either reject or another word.
func rejects(name, value, other string) (bool, error) {
	word, err := input.Word(value, "reject", other)
	if err != nil {
		return false, fmt.Errorf("%s=%s can't be used: write %[1]s=%[3]s or %[1]s=reject", name, value, other)
	}
	return word == "reject", nil
}
