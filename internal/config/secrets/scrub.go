package secrets

import (
	"errors"
	"net/url"
	"strings"
)

// Scrubbed returns err with each secret in its text replaced, even if it is escaped for a URL.
// The original error is not wrapped, since a caller might print it.
func Scrubbed(err error, secrets ...string) error {
	text := err.Error()
	clean := text
	for _, s := range secrets {
		if s != "" {
			clean = strings.NewReplacer(s, "[redacted]", url.QueryEscape(s), "[redacted]").Replace(clean)
		}
	}
	if clean == text {
		return err
	}
	return errors.New(clean)
}

// Remark returns a hint to append to an error's text, if a secret looks wrong.
func Remark(name, secret string) string {
	if reason := Doubt(secret); reason != "" {
		return "; " + name + " " + reason
	}
	return ""
}
