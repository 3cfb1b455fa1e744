package config

import (
	"fmt"
	"reflect"
	"strings"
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
	{"Monitoring and shutdown", []string{"ADMIN_", "STATUS_", "LOOKUP", "METRICS_", "LOG_", "QUIT_", "DRAIN_"}},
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

// settingsTable returns the tables of all settings in docs/reference/settings.md, one for each group.
func settingsTable() string {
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
