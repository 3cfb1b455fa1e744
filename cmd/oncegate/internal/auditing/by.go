package auditing

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// This file reads the flags of oncegate audit that say what a duplicate is.

func (f *auditFlags) parseBy(by string) error {
	o := &f.options
	if by == "" {
		o.Sequence, o.SpareTombstones = true, true
		o.Content = o.IDHeader == "" // otherwise the id shows duplicates
		return nil
	}
	hasHeaderFlag, byHeader := o.IDHeader != "", false
	for _, word := range splitChecks(by) {
		if plain, err := input.Word(word, "sequence", "content", "key"); err == nil {
			word = plain
		}
		header, isHeader := namesHeader(word)
		switch {
		case word == "sequence":
			o.Sequence = true
		case word == "content":
			o.Content = true
		case word == "key" && (hasHeaderFlag || o.IDHeader != "" || strings.Contains(by, "header:")):
			byHeader = true
		case isHeader && o.IDHeader != "" && o.IDHeader != header:
			return fmt.Errorf("--by %s: only one header can be checked; for an id of several, join them by +", by)
		case isHeader:
			byHeader, o.IDHeader = true, header
		default:
			id, err := identity.Parse(strings.TrimPrefix(word, "rule:"))
			if err != nil {
				return fmt.Errorf("--by: %q is neither sequence nor content, nor an identity: %w", word, err)
			}
			if o.Identity != nil && o.Identity.String() != id.String() {
				return fmt.Errorf("--by %s: only one identity can be checked; for an id of several parts, join them by +", by)
			}
			o.Identity = id
		}
	}
	switch {
	case o.Identity != nil && o.IDHeader != "":
		return fmt.Errorf("--by %s: only one identity can be checked; for an id of several parts, write %s+header:%s", by, o.Identity, o.IDHeader)
	case byHeader && o.IDHeader == "":
		return fmt.Errorf("--by %s: only one identity can be checked; for an id of several parts, join them by +", by)
	case !byHeader && hasHeaderFlag:
		return fmt.Errorf("--key-header needs key among the checks: --by %s,key", by)
	}
	return nil
}

// splitChecks splits the value of --by at its commas. In a path, \, is part of a name.
func splitChecks(by string) (words []string) {
	for word := range strings.SplitSeq(by, ",") {
		if last := len(words) - 1; last >= 0 && endsInEscape.MatchString(words[last]) {
			words[last] += "," + strings.TrimSpace(word)
		} else {
			words = append(words, strings.TrimSpace(word))
		}
	}
	if last := len(words) - 1; last > 0 && words[last] == "" { // a comma at the end
		return words[:last]
	}
	return words
}

var (
	endsInEscape        = regexp.MustCompile(`(json|avro):.*[^\\](\\\\)*\\$`)
	namedWord, bareWord = identity.WordPatterns()
	anotherPart         = regexp.MustCompile(`(?i)\+\s*(` + namedWord + `:|` + bareWord + `\s*(\+|$))`)
)

// namesHeader reports whether a check is a single header. It also accepts names that a rule can't
// have.
func namesHeader(word string) (name string, ok bool) {
	name, ok = strings.CutPrefix(word, "header:")
	if id, err := identity.Parse(word); err == nil {
		return name, ok && len(id.Parts()) == 1
	}
	return name, ok && name != "" && !anotherPart.MatchString(name)
}

// parseDeliveries must be called after parseBy.
func (f *auditFlags) parseDeliveries(names string) error {
	from := "--delivery-headers"
	readsIDs := f.options.IDHeader != "" || f.options.Identity != nil || f.suggest
	switch {
	case !readsIDs && names != "":
		return errors.New("--delivery-headers needs --by header:NAME or another identity, or --suggest")
	case readsIDs && names == "":
		from = "IDEMPOTENCY_DELIVERY_HEADERS"
		names = input.Unquote(f.env.Get(from))
	}
	if err := f.options.Deliveries.UnmarshalText([]byte(names)); err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	return nil
}
