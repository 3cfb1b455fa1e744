package config

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
)

const (
	registryPrefix = "SCHEMA_REGISTRY_"
	registryURL    = registryPrefix + "URL"
)

// UnusedRegistry begins the warning about faults in the settings of a registry that no rule needs.
const UnusedRegistry = "no rule needs the Schema Registry now, but its settings would not work: "

// URLs are addresses of HTTP servers, separated by commas.
type URLs []string

// UnmarshalText implements encoding.TextUnmarshaler.
func (all *URLs) UnmarshalText(b []byte) error {
	list := input.List(string(b))
	if strings.Contains(string(b), "@") { // a password may have a semicolon
		list = strings.Fields(strings.ReplaceAll(input.Clean(string(b)), ",", " "))
	}
	for _, one := range list {
		if !strings.Contains(one, "://") {
			return input.Doubtf("%s does not say whether it is encrypted: write https://%[1]s or http://%[1]s", one)
		}
		u, err := url.Parse(one)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || !input.IsHost(u.Hostname()) || strings.ContainsAny(one, "?#") || strings.Contains(u.Path, "@") {
			return errors.New("not the address of an HTTP server")
		}
		*all = append(*all, strings.TrimRight(u.String(), "/"))
	}
	if len(*all) == 0 {
		return errors.New("no address")
	}
	return nil
}

// LoadRegistry is like Load, but checks only the settings of the Schema Registry. Use no others of its result.
func LoadRegistry(environ []string) (Config, error) {
	r, _ := complete(environ)
	if faults := r.config.checkRegistry(r); len(faults) > 0 {
		return r.config, faults
	}
	return r.config, nil
}

// checkRegistry returns the faults in the settings of the Schema Registry. If there is one, it removes the registry from c.
func (c *Config) checkRegistry(r *reading) (faults Faults) {
	values, plain := r.values, false
	for i := range settings {
		name := settings[i].name
		if !strings.HasPrefix(name, registryPrefix) || values[name] == "" {
			continue
		}
		if fault := r.faults[name]; fault != "" {
			faults = append(faults, fault)
		}
		switch {
		case name == registryURL: // it comes first
			plain = len(c.SchemaRegistryURL) > 0 && !strings.Contains(strings.Join(c.SchemaRegistryURL, ","), "https://")
		case values[registryURL] == "":
			faults = append(faults, fmt.Sprintf("%s is set, but %s is not", name, registryURL))
		case plain && strings.HasPrefix(name, registryPrefix+"TLS_"):
			faults = append(faults, fmt.Sprintf("%s is set, but %s is not encrypted: use https://", name, registryURL))
		}
	}
	has := func(name string) bool { return values[registryPrefix+name] != "" }
	if _, err := os.Stat(string(c.SchemaRegistryTokenFile)); err != nil && has("TOKEN_FILE") { // it may be the token itself
		faults = append(faults, "SCHEMA_REGISTRY_TOKEN_FILE can't be used: it must be the path of a file that exists")
	}
	if has("TLS_CERT_FILE") != has("TLS_KEY_FILE") {
		faults = append(faults, "SCHEMA_REGISTRY_TLS_CERT_FILE and SCHEMA_REGISTRY_TLS_KEY_FILE: one is set without the other")
	}
	password := has("PASSWORD") || has("PASSWORD_FILE")
	switch {
	case has("PASSWORD") && has("PASSWORD_FILE"):
		faults = append(faults, "SCHEMA_REGISTRY_PASSWORD and SCHEMA_REGISTRY_PASSWORD_FILE are set: set one of them")
	case has("TOKEN_FILE") && has("USER"):
		faults = append(faults, "SCHEMA_REGISTRY_USER and SCHEMA_REGISTRY_TOKEN_FILE are set: set one of them")
	case strings.Contains(values[registryURL], "@") && (has("TOKEN_FILE") || has("USER")):
		faults = append(faults, "SCHEMA_REGISTRY_URL has a login in it, and another one is set: remove one of them")
	case has("USER") && !password:
		faults = append(faults, "SCHEMA_REGISTRY_USER needs SCHEMA_REGISTRY_PASSWORD or SCHEMA_REGISTRY_PASSWORD_FILE")
	case password && !has("USER"):
		faults = append(faults, "a password for the Schema Registry needs SCHEMA_REGISTRY_USER; with an API key, the key is the user and its secret the password")
	}
	if len(faults) > 0 {
		c.SchemaRegistryURL = nil
	}
	return faults
}

// unsafeRegistry warns of a login that other machines can read.
func (c *Config) unsafeRegistry() []string {
	for _, one := range c.SchemaRegistryURL {
		u, _ := url.Parse(one) // it was read before
		if u.Scheme == "http" && !loopback(u.Hostname()) && (u.User != nil || c.SchemaRegistryUser != "" || c.SchemaRegistryTokenFile != "") {
			return []string{"the login for the Schema Registry is sent unencrypted over the network: use https:// in SCHEMA_REGISTRY_URL"}
		}
	}
	return nil
}
