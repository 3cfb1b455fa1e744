// Package secrets reads passwords and tokens from files, and tells what looks wrong with one
// that was refused.
package secrets

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/oncegate/oncegate/internal/config/input"
)

// Read returns the secret in a file, without the line's end.
func Read(path string) (string, error) {
	secret, err := input.ReadSecret(path)
	if err == nil && secret == "" {
		err = fmt.Errorf("%s is empty", path)
	}
	return secret, err
}

var (
	jaasLine    = regexp.MustCompile(`LoginModule\s|\bpassword\s*=\s*["']`)
	assignment  = regexp.MustCompile(`^(export\s+)?([A-Z_]+_(PASSWORD|SECRET|TOKEN)|sasl\.password|access_token)=`)
	placeholder = regexp.MustCompile(`^(\{\{.*\}\}|\$\{.*\}|\$\(.*\)|<[^<>]+>|\$[A-Z][A-Z_0-9]+)$`)
)

// Doubt returns the likely reason why a secret was refused, as the rest of a sentence about it.
// It returns "" if the secret looks ordinary. Any of these forms may be the real secret, so it is
// always tried as it is. The result contains no part of the secret.
func Doubt(secret string) string {
	bare := input.Trim(secret)
	switch {
	case strings.HasPrefix(bare, "{") && json.Valid([]byte(bare)):
		return "is a whole JSON document: give only the value of its field, such as access_token"
	case jaasLine.MatchString(bare):
		return "looks like a JAAS line: give only the password from it, or name the client.properties in UPSTREAM_PROPERTIES_FILE"
	case strings.HasPrefix(strings.ToLower(bare), "bearer "):
		return "begins with the word Bearer: give only the token"
	case assignment.MatchString(bare):
		return "begins with a name and =: give only the value"
	case placeholder.MatchString(bare):
		return "looks like a placeholder that nothing has filled in"
	case strings.HasSuffix(secret, "\r"):
		return "ends with a carriage return, as lines from Windows do: remove it"
	case strings.HasSuffix(secret, "\n"):
		return "ends with a newline, as echo without -n adds one: remove it"
	case bare != input.Unquote(bare):
		return "is in quotes, which count as a part of it: remove them"
	case strings.ContainsAny(secret, "\r\n"):
		return "has a newline in it: give it as one line"
	case bare != secret:
		return "begins or ends with a space or an invisible character, which counts as a part of it: remove it"
	case !utf8.ValidString(secret):
		return "is not UTF-8: save it as that"
	case strings.ContainsFunc(secret, func(c rune) bool { return !unicode.IsPrint(c) }):
		return "has an invisible character in it"
	}
	return ""
}
