package config

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Env returns a line NAME=value for each setting, for a program to read. Sizes are in bytes. environ
// is what c was loaded from, without an error. Secrets are not shown.
func (c *Config) Env(environ []string) string {
	var b strings.Builder
	given, v := valuesOf(environ), reflect.ValueOf(c).Elem()
	for i := range settings {
		s := &settings[i]
		value := s.plain(v.Field(i), given[s.name])
		if strings.ContainsAny(value, "\r\n") { // it must not look like another setting
			value = strconv.Quote(value)
		}
		fmt.Fprintf(&b, "%s=%s\n", s.name, value)
	}
	return b.String()
}

// plain returns a value in its canonical form, however it was written in the environment.
func (s *setting) plain(v reflect.Value, given string) string {
	if given != "" && s.mayBeSecret(given) {
		return redacted
	}
	switch value := v.Interface().(type) {
	case Addresses:
		return strings.Join(value, ",")
	case Words:
		return strings.Join(value, " ")
	case Pairs:
		var pairs []string
		for name, value := range value {
			pairs = append(pairs, name+"="+value)
		}
		slices.Sort(pairs)
		return strings.Join(pairs, ",")
	case Switch:
		if value {
			return "on"
		}
		return "off"
	case Rules:
		if given != "" { // otherwise they are from a file
			return value.String()
		}
	case Secret: // it is not set
	default:
		if v.CanInt() || v.CanUint() || v.Kind() == reflect.String {
			return fmt.Sprint(value)
		}
	}
	return given
}
