package config

import (
	"errors"
	"maps"
	"os"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/caarlos0/env/v10"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// errNotAccepted is the cause of a fault that the list of accepted values explains.
var errNotAccepted = errors.New("not accepted")

var (
	errOnlyComment = input.Doubtf("it is only a comment: remove the #, or leave the value empty")
	errLoginLine   = input.Doubtf("it looks like a JAAS line: put that into a client.properties, and name the file in " + propertiesFile)
)

// cleanAll converts the settings in values to their clean form, and returns values. So all other
// code sees one spelling of each value. A value with a fault stays as it is, and parse reports it.
func cleanAll(values map[string]string) map[string]string {
	for i := range settings {
		s := &settings[i]
		text, err := s.clean(values[s.name])
		switch {
		case err != nil:
		case text == "":
			delete(values, s.name)
		default:
			values[s.name] = text
		}
	}
	if region := values["AWS_REGION"]; region != "" { // the default of UPSTREAM_SASL_AWS_REGION
		values["AWS_REGION"] = input.Clean(region)
	}
	return values
}

// clean returns the clean form of a value, or "" if the value leaves the setting unset. Passwords
// stay exact.
func (s *setting) clean(given string) (string, error) {
	text, kind := input.Clean(given), reflect.Zero(s.field.Type).Interface()
	// A user who has left a comment in place of a value may think that the setting has a value.
	isComment := text == "" && strings.HasPrefix(input.Unquote(given), "#")
	_, secret := kind.(Secret)
	switch {
	case given == "":
		return "", nil
	case s.literalDoubt(given) != "":
		if _, err := os.Lstat(given); err == nil && s.isPath() {
			return given, nil
		}
		return input.Trim(given), nil
	case s.isPath():
		path, err := input.Path(given)
		if err == nil && path == "" && isComment {
			err = errOnlyComment
		}
		return path, err
	case secret && strings.HasSuffix(s.name, "_COMMAND"):
		return input.Unquote(given), nil
	case secret && !strings.HasSuffix(s.name, "_URL"):
		return given, nil
	case isComment && s.field.Type != reflect.TypeFor[KeyRules]():
		return "", errOnlyComment
	case s.field.Type == reflect.TypeFor[string]() && loginLine.MatchString(text):
		return "", errLoginLine
	case text == "" || s.meansUnset(text):
		return "", nil
	}
	switch kind.(type) {
	case Switch:
		on, err := input.Switch(text)
		return map[bool]string{true: "on", false: "off"}[on], err
	case Raising:
		raising, err := raisingOf(text)
		return string(raising), err
	case Choice:
		return s.choose(text)
	case time.Duration:
		d, err := input.Duration(text)
		if err == nil && d <= 0 {
			err = errNotAccepted
		}
		return input.FormatDuration(d), err
	case int:
		n, err := s.inLimits(input.Number(text))
		return strconv.FormatInt(n, 10), err
	case Bytes:
		n, err := s.inLimits(input.Size(text))
		if n > 0 && n < 1<<16 && strings.Trim(text, "0123456789") == "" && err != nil {
			err = input.Doubtf("a number alone counts bytes; for mebibytes write %sMiB", text)
		}
		return input.FormatSize(n), err
	case Port:
		port, err := input.Port(text)
		return strconv.Itoa(int(port)), err
	case Address:
		prefix, address, err := input.Address(text, 0)
		if prefix == "tcp" || prefix == "http" && s.name != "LISTEN_ADDRESS" {
			prefix = ""
		}
		return withPrefix(strings.ToUpper(prefix), address), err
	case Addresses:
		addresses, protocol, err := input.Brokers(text)
		return withPrefix(protocol, strings.Join(addresses, ",")), err
	case KeyStore:
		var store KeyStore
		err := store.UnmarshalText([]byte(text))
		return store.text(), err
	case URLs:
		var all URLs
		err := all.UnmarshalText([]byte(text))
		return strings.Join(all, ","), err
	case Topics:
		if len(input.List(text)) == 0 { // such as []
			return "", nil
		}
		var topics Topics
		err := topics.UnmarshalText([]byte(text))
		return string(topics), err
	case Requests:
		var keys Requests
		err := keys.UnmarshalText([]byte(text))
		names := make([]string, len(keys))
		for i, key := range keys {
			names[i] = kmsg.NameForKey(key)
		}
		return strings.Join(names, ","), err
	case match.Deliveries, Words: // a name may begin with #, or have a semicolon
		if strings.HasPrefix(text, "[") || strings.HasPrefix(text, "- ") || strings.ContainsAny(text, `"'`) {
			text = strings.Join(input.List(text), ",")
		}
	case string:
		if s.field.Tag.Get("is") == "host" {
			return input.Host(text)
		}
	}
	return text, nil
}

func withPrefix(prefix, address string) string {
	if prefix == "" {
		return address
	}
	return prefix + "://" + address
}

// meansUnset reports whether text is a word such as off or none, and the setting is off by default.
func (s *setting) meansUnset(text string) bool {
	if unset := s.field.Tag.Get("unset"); unset != "off" && unset != "none" && s.name != saslMechanism {
		return false
	}
	on, err := input.Switch(text)
	return err == nil && !on && text != "0" || strings.EqualFold(text, "none")
}

// choiceSynonyms are other programs' words for some of the choices.
var choiceSynonyms = map[string][]string{
	"warn": {"warning"}, "info": {"information"}, "error": {"err"}, "console": {"text", "plain", "pretty"},
	"1.2": {"TLSv1.2", "TLS1.2", "TLS12"}, "1.3": {"TLSv1.3", "TLS1.3", "TLS13"},
	"off": {"false", "no", "0", "disabled", "none"}, "GSSAPI": {"kerberos"},
}

// choose returns the accepted word that text stands for.
func (s *setting) choose(text string) (string, error) {
	accepted := strings.Split(s.field.Tag.Get("accept"), ",")
	for _, word := range accepted {
		if _, err := input.Word(text, append([]string{word}, choiceSynonyms[word]...)...); err == nil {
			return word, nil
		}
	}
	return "", errNotAccepted
}

// inLimits returns the result of a parser, with an error if the number is outside the setting's
// limits.
func (s *setting) inLimits(n int64, err error) (int64, error) {
	if low, high := s.limits(); err == nil && (n < low || n > high) {
		err = errNotAccepted
	}
	return n, err
}

// newParsers returns a map for one call of env/v10. The library adds its own parsers to the map that
// it gets, so calls that run at the same time, such as the injector's, can't share one.
func newParsers() map[reflect.Type]env.ParserFunc {
	return map[reflect.Type]env.ParserFunc{
		reflect.TypeFor[time.Duration](): func(text string) (any, error) { return input.Duration(text) },
	}
}

// parse reads one setting with env/v10. It reads one at a time, so that each
// error can name its variable and value.
func (s *setting) parse(c *Config, values map[string]string) Faults {
	given := values[s.name]
	text, err := s.clean(given)
	if err == nil && text != "" && s.field.Type == reflect.TypeFor[File]() {
		err = s.fileFault(text)
	}
	if err != nil {
		return Faults{s.fault(given, err)}
	}
	if text == "" && s.field.Tag.Get("envDefault") == "" {
		return nil
	}
	one := reflect.New(reflect.StructOf([]reflect.StructField{s.field}))
	// The library's error text contains Go type names. Ours says what is accepted.
	if err := env.ParseWithOptions(one.Interface(), env.Options{Environment: map[string]string{s.name: text}, FuncMap: newParsers()}); err != nil {
		return Faults{s.fault(given, nil)}
	}
	reflect.ValueOf(c).Elem().FieldByName(s.field.Name).Set(one.Elem().Field(0))
	return nil
}

// CleanElsewhere returns the clean form of a setting for an Oncegate on another machine. A listen
// address becomes host:port, unless its prefix asks for TLS or a login. Paths and values with
// faults stay as they are.
func CleanElsewhere(name, value string) string {
	if !isSetting(name) || find(name).isPath() {
		return value
	}
	text, err := find(name).clean(value)
	if err != nil {
		return value
	}
	if name == saslMechanism && find(name).meansUnset(input.Clean(value)) {
		return "none" // it overrides a properties file
	}
	if find(name).field.Type == reflect.TypeFor[Address]() {
		return strings.TrimPrefix(text, "PLAINTEXT://")
	}
	return text
}

// RuleFaults returns the faults in rules and other values that no other setting can repair. It also
// returns the rules' warnings. given holds some of the settings of an Oncegate on another machine,
// by name. Paths are not checked, nor are values in which Kubernetes replaces a $(VARIABLE).
func RuleFaults(given map[string]string) (Faults, []string) {
	const elsewhere = "may be set elsewhere"
	values := cleanAll(maps.Clone(given))
	rules, faults := parseRules("IDEMPOTENCY_KEYS", values["IDEMPOTENCY_KEYS"], map[string]string{"IDEMPOTENCY_WINDOW": elsewhere, registryURL: elsewhere})
	for i := range settings {
		s := &settings[i]
		unused := strings.HasPrefix(s.name, registryPrefix) && !rules.NeedRegistry()
		if !unused && !s.isPath() && !strings.Contains(values[s.name], "$(") {
			faults = append(faults, s.parse(new(Config), values)...)
		}
	}
	return faults, append(rules.Warnings(), literalDoubts(given)...)
}
