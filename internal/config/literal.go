package config

import (
	"fmt"
	"reflect"
	"regexp"

	"github.com/oncegate/oncegate/internal/config/input"
)

// This file handles values that look like a mistake, but can work as they are. They are used as
// given, with a warning.

// notLiteral matches a value that needs interpreting: it has quotes, starts in the home folder, or
// is a URL.
var notLiteral = regexp.MustCompile(`^(["'“‘]|(~|\$HOME|\$\{HOME\})(/|$|\s)|(?i:file):/)`)

// isFreeText reports whether any text is a possible value of the setting.
func (s *setting) isFreeText() bool {
	return s.field.Tag.Get("is") == "directory" || s.field.Type == reflect.TypeFor[Pairs]() || s.isLoginName()
}

// literalDoubt returns why a value of free text may not be meant as given, or "".
func (s *setting) literalDoubt(given string) string {
	text := input.Trim(given)
	if !s.isFreeText() || notLiteral.MatchString(text) || loginLine.MatchString(text) {
		return ""
	}
	if input.Clean(text) != text {
		return "the # and what follows it are a part of the value: move a comment to a line of its own"
	}
	if _, err := input.CleanPath(text); err != nil && s.isPath() {
		return err.Error()
	}
	return ""
}

// literalDoubts returns the warnings for the variables as they were given.
func literalDoubts(given map[string]string) (warnings []string) {
	for i := range settings {
		s := &settings[i]
		if doubt := s.literalDoubt(given[s.name]); doubt != "" {
			warnings = append(warnings, fmt.Sprintf("%s is used as given, but %s", s.name, doubt))
		}
	}
	_ = new(IDStore).read(given["IDEMPOTENCY_STORE"], func(why string) { // the setting reports its own fault
		warnings = append(warnings, "the option cluster in IDEMPOTENCY_STORE is ignored, since "+why)
	})
	return warnings
}
