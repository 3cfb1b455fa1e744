package config

import (
	"net/url"
	"regexp"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
)

// SentinelLogin has the options of IDEMPOTENCY_STORE for Sentinels with a login of their own. If it is zero, they get the store's.
type SentinelLogin struct {
	User         string
	Password     Secret
	PasswordFile File
}

var (
	// sentinelOption matches an option of a SentinelLogin, with its value.
	sentinelOption = regexp.MustCompile(`(?i)[?&]sentinel[_-]?(user(name)?|password([_-]?file)?)=[^&]*`)
	// sentinelSecret matches the option with the password, even if its end is misspelt.
	sentinelSecret = regexp.MustCompile(`(?i)sentinel[_-]?p`)
	// sentinelFile matches the name of the option that only looks like a password.
	sentinelFile = regexp.MustCompile(`(?i)sentinel[_-]?password[_-]?file=`)
)

// storeHasSecret reports whether a value of IDEMPOTENCY_STORE must not be printed.
func storeHasSecret(value string) bool {
	value = sentinelFile.ReplaceAllString(value, "")
	return hasLogin.MatchString(value) || sentinelSecret.MatchString(value)
}

// set takes an option, and reports whether it is one of the login's.
func (l *SentinelLogin) set(option, value string) bool {
	switch name, _ := input.Word(option, "sentinel_user", "sentinel_username", "sentinel_password", "sentinel_password_file"); name {
	case "":
		return false
	case "sentinel_password":
		l.Password = Secret(value)
	case "sentinel_password_file":
		l.PasswordFile = File(value)
	default:
		l.User = value
	}
	return true
}

func (l *SentinelLogin) check(master string) error {
	switch {
	case *l == SentinelLogin{}:
		return nil
	case master == "":
		return input.Doubtf("a login for Sentinels needs master=NAME")
	case (l.Password == "") == (l.PasswordFile == ""):
		return input.Doubtf("a login for Sentinels needs either sentinel_password or sentinel_password_file")
	}
	return nil
}

// text returns the options in their clean form, each after an &. It has the password.
func (l *SentinelLogin) text() (text string) {
	if l.User != "" {
		text += "&sentinel_user=" + url.QueryEscape(l.User)
	}
	if l.Password != "" {
		text += "&sentinel_password=" + url.QueryEscape(string(l.Password))
	}
	if l.PasswordFile != "" {
		text += "&sentinel_password_file=" + strings.ReplaceAll(url.QueryEscape(string(l.PasswordFile)), "%2F", "/")
	}
	return text
}
