package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// setIdentity reads a rule's second word.
func (r *Rule) setIdentity(word string) error {
	id, err := identity.Of(lowerKinds(word))
	if err != nil {
		return err
	}
	var simple bool
	r.By, r.Header, simple = id.Simple()
	if !simple {
		r.By, r.Parts = "parts", id.String()
	}
	return nil
}

// lowerKinds returns an identity with the kind of each part in lower case.
func lowerKinds(word string) string {
	pieces := strings.Split(word, "+")
	named, bare := identity.WordPatterns()
	kind := regexp.MustCompile(`(?i)^(` + named + `:|` + bare + `$)`)
	inHeader := false
	for i := range pieces {
		inName := inHeader && strings.EqualFold(pieces[i], "timestamp") // see identity.Parse
		if kind.MatchString(pieces[i]) && !inName && (i == 0 || !strings.HasSuffix(pieces[i-1], `\`)) {
			pieces[i] = kind.ReplaceAllStringFunc(pieces[i], strings.ToLower)
			inHeader = strings.HasPrefix(pieces[i], "header:")
		}
	}
	return strings.Join(pieces, "+")
}

// isPart reports whether a word can be a part of an identity.
func isPart(word string) bool {
	_, err := identity.Parse(lowerKinds(word))
	return err == nil
}

// setCompare reads the value of compare=.
func (r *Rule) setCompare(value string) error {
	if r.hasContent() {
		return fmt.Errorf("compare= has no effect, since %s includes the content, and other content makes a new message: remove the option, or name only the id", r.Identity())
	}
	if value == "" {
		return errors.New("compare= names nothing: name the parts that must be equal in a repeat, as in compare=json:amount+json:account")
	}
	parts, err := identity.Of(lowerKinds(value))
	if err != nil {
		return fmt.Errorf("compare= is written like an identity, and %w", err)
	}
	if id, err := identity.Of(r.Identity()); err == nil && id.ReadsOtherFormat(parts) {
		return fmt.Errorf("compare=%s reads the value in another format than %s: use the same format in both", parts, id)
	}
	r.Compare = parts.String()
	return nil
}

// setIgnore reads the value of ignore=.
func (r *Rule) setIgnore(value string) error {
	if r.hasContent() {
		return fmt.Errorf("ignore= has no effect, since %s includes the content, and other content makes a new message: remove the option, or name only the id", r.Identity())
	}
	if value == "" {
		return errors.New("ignore= names nothing: name the parts in which a true repeat may differ, as in ignore=json:sent_at")
	}
	if _, err := identity.Of(lowerKinds(value)); err != nil {
		return fmt.Errorf("ignore= is written like an identity, and %w", err)
	}
	parts, err := identity.ParseIgnored(lowerKinds(value))
	if err != nil {
		return fmt.Errorf("ignore=%s can't be used: %w", value, err)
	}
	if id, err := identity.Of(r.Identity()); err == nil && id.ReadsOtherFormat(parts) {
		return fmt.Errorf("ignore=%s names fields of JSON, but %s reads another format: name the fields that must be equal with compare=", parts, id)
	}
	r.Ignore = parts.String()
	return nil
}

// headerDoubt returns a warning if the rule's header name is probably a mistake.
func (r Rule) headerDoubt() string {
	id, err := identity.Of(r.Identity())
	if r.By == "" || err != nil { // the rule has a fault
		return ""
	}
	return id.Doubt()
}

// compareDoubt is like headerDoubt, for the headers in compare=.
func (r Rule) compareDoubt() string {
	parts, err := identity.Of(r.Compare)
	if err != nil || !parts.Has(identity.KindHeader) {
		return ""
	}
	return parts.Doubt()
}

func (r Rule) hasContent() bool {
	id, err := identity.Of(r.Identity())
	return err == nil && id.HasContent()
}

func (r Rule) onlyKeyOrContent() bool {
	id, err := identity.Of(r.Identity())
	return err == nil && id.OnlyKeyOrContent()
}

// NeedsRegistry reports whether the rule reads Avro.
func (r Rule) NeedsRegistry() bool { return r.readsSchemas() != "" }

// readsSchemas returns the word of the rule that needs schemas, or "" if none does.
func (r Rule) readsSchemas() string {
	if id, err := identity.Of(r.Identity()); err == nil && id.NeedsRegistry() {
		return r.Identity()
	}
	if parts, err := identity.Of(r.Compare); err == nil && parts.NeedsRegistry() {
		return "compare=" + r.Compare
	}
	return ""
}

// NeedRegistry reports whether one of the rules needs schemas.
func (all Rules) NeedRegistry() bool { return slices.ContainsFunc(all, Rule.NeedsRegistry) }
