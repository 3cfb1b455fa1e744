package config

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"text/tabwriter"
	"time"
)

// groups are the sections of the table. A setting belongs to the one with the longest prefix of its name.
var groups = []struct {
	title    string
	prefixes []string
}{
	{"Kafka", []string{"UPSTREAM_"}},
	{"Addresses for clients", []string{"LISTEN_", "BROKER_LISTEN_", "ADVERTISED_"}},
	{"Retries and state", []string{"RAISE_ACKS", "STAMP", "IN_DOUBT_", "STATE_"}},
	{"Ids", []string{"IDEMPOTENCY_"}},
	{"The shared store", []string{"IDEMPOTENCY_STORE"}},
	{"The Schema Registry", []string{"SCHEMA_REGISTRY_"}},
	{"TLS to Kafka", []string{"UPSTREAM_TLS"}},
	{"The login to Kafka", []string{"UPSTREAM_SASL_"}},
	{"TLS, logins and rights of clients", []string{"LISTEN_TLS_", "LISTEN_SASL_", "LISTEN_ADMIN_"}},
	{"Memory and limits", []string{"MAX_", "MEMORY_", "FRAME_", "CONNECTIONS_", "DEDUP_"}},
	{"Monitoring and shutdown", []string{"ADMIN_", "STATUS_", "METRICS_", "LOG_", "QUIT_", "DRAIN_"}},
}

// groupOf returns the title of a setting's group. It panics if there is none.
func groupOf(name string) string {
	var title, longest string
	for _, g := range groups {
		for _, prefix := range g.prefixes {
			if strings.HasPrefix(name, prefix) && len(prefix) > len(longest) {
				title, longest = g.title, prefix
			}
		}
	}
	if title == "" {
		panic("config: " + name + " needs a prefix in groups")
	}
	return title
}

// Table returns the tables of all settings in docs/configuration.md, one for each group.
func Table() string {
	var b strings.Builder
	for _, g := range groups {
		fmt.Fprintf(&b, "\n### %s\n\n| variable | default | accepted | meaning |\n|---|---|---|---|\n", g.title)
		for i := range settings {
			s := &settings[i]
			if groupOf(s.name) != g.title {
				continue
			}
			def := s.field.Tag.Get("unset")
			if value := s.field.Tag.Get("envDefault"); value != "" {
				def = "`" + value + "`"
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", s.name, def, s.kind(), s.field.Tag.Get("doc"))
		}
	}
	return b.String()
}

// kind is a short form of accepted. The page explains the forms of values above its table.
func (s *setting) kind() string {
	switch reflect.Zero(s.field.Type).Interface().(type) {
	case time.Duration:
		return "a time above 0"
	case Bytes:
		low, high := s.limits()
		return sizeText(int64(low)) + " to " + sizeText(int64(high))
	case int:
		low, high := s.limits()
		return fmt.Sprintf("%d to %d", low, high)
	case File:
		return "a file"
	case Secret:
		if strings.HasSuffix(s.name, "_FILE") {
			return "a file"
		}
		return "text; never printed"
	}
	return s.accepted()
}

// sizeText returns a size in the largest unit that keeps it exact.
func sizeText(n int64) string {
	switch {
	case n%(1<<40) == 0:
		return fmt.Sprintf("%dTiB", n>>40)
	case n%(1<<30) == 0:
		return fmt.Sprintf("%dGiB", n>>30)
	case n%(1<<20) == 0:
		return fmt.Sprintf("%dMiB", n>>20)
	case n%(1<<10) == 0:
		return fmt.Sprintf("%dKiB", n>>10)
	}
	return fmt.Sprintf("%d bytes", n)
}

// Values returns a table of all settings for a person to read: the name, where
// the value comes from, and the value. environ is what c was loaded from. Secrets
// are not shown.
func (c *Config) Values(environ []string) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "SETTING\tFROM\tVALUE\n")
	given, added := complete(environ)
	v := reflect.ValueOf(c).Elem()
	for i := range settings {
		s := &settings[i]
		if c.isFitted(s.name, given) {
			fmt.Fprintf(w, "%s\tmemory limit\t%s\n", s.name, sizeText(v.Field(i).Int()))
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", s.name, cmp.Or(added.from[s.name], s.source(given)), s.text(v.Field(i), given[s.name]))
	}
	w.Flush()
	return b.String()
}

// source says where the setting's value comes from.
func (s *setting) source(given map[string]string) string {
	switch {
	case given[s.name] != "":
		return "environment"
	case isSetting(s.name+"_FILE") && given[s.name+"_FILE"] != "":
		return s.name + "_FILE"
	case s.name == "UPSTREAM_SASL_AWS_REGION" && given["AWS_REGION"] != "":
		return "AWS_REGION"
	}
	return "default"
}

// text returns the value as a person would write it. given is what the
// environment says.
func (s *setting) text(v reflect.Value, given string) string {
	fixed, unset := s.field.Tag.Get("envDefault"), s.field.Tag.Get("unset")
	switch {
	case given != "" && s.mayBeSecret(given):
		return redacted
	case v.Type() == reflect.TypeFor[KeyRules]() && v.Interface().(KeyRules).allValid():
		return fmt.Sprint(v.Interface())
	case given != "":
		return given
	case fixed != "":
		return fixed
	case !v.IsZero() && v.Type() != reflect.TypeFor[KeyRules](): // it follows from another setting
		return fmt.Sprint(v.Interface())
	case !v.IsZero():
		return "(it has faults)"
	case unset != "":
		return "(" + unset + ")"
	}
	return "(not set)"
}
