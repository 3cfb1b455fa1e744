package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/identity"
)

// setIdentity reads a rule's second word.
//
// Earlier releases accept any text after header: as a name. In a rule without options, such a name
// is still accepted, unless another part follows. HeaderDoubt then says what is wrong with it.
func (r *KeyRule) setIdentity(word string, hasOptions bool) error {
	pieces := strings.Split(word, "+")
	kind := regexp.MustCompile(`(?i)^((header|json|avro|protobuf):|(key|content|record-key|cloudevents|timestamp)$)`)
	var joins, inHeader bool
	for i := range pieces {
		inName := inHeader && strings.EqualFold(pieces[i], "timestamp") // see identity.Parse
		if kind.MatchString(pieces[i]) && !inName && (i == 0 || !strings.HasSuffix(pieces[i-1], `\`)) {
			pieces[i] = kind.ReplaceAllStringFunc(pieces[i], strings.ToLower)
			joins = i > 0
			inHeader = strings.HasPrefix(pieces[i], "header:")
		}
	}
	id, err := identity.Of(strings.Join(pieces, "+"))
	if err != nil {
		if name, ok := strings.CutPrefix(word, "header:"); ok && name != "" && !joins && !hasOptions {
			r.By = "header"
			r.Header = name
			return nil
		}
		return err
	}
	var simple bool
	r.By, r.Header, simple = id.Simple()
	if !simple {
		r.By, r.Parts = "parts", id.String()
	}
	return nil
}

// HeaderDoubt returns a warning if the rule's header name is probably a mistake.
func (r KeyRule) HeaderDoubt() string {
	id, err := identity.Of(r.Identity())
	switch {
	case r.By == "": // the rule has a fault
		return ""
	case err != nil:
		return err.Error()
	}
	return id.Doubt()
}

func (r KeyRule) hasContent() bool {
	id, err := identity.Of(r.Identity())
	return err == nil && id.HasContent()
}

func (r KeyRule) onlyKeyOrContent() bool {
	id, err := identity.Of(r.Identity())
	return err == nil && id.OnlyKeyOrContent()
}

func (r KeyRule) needsRegistry() bool {
	id, err := identity.Of(r.Identity())
	return err == nil && id.NeedsRegistry()
}

// NeedRegistry reports whether one of the rules needs schemas.
func (all KeyRules) NeedRegistry() bool { return slices.ContainsFunc(all, KeyRule.needsRegistry) }
