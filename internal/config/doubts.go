package config

import (
	"fmt"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/config/secrets"
)

// prefixFaults checks prefixes such as SSL:// in the listen addresses against the other settings.
func prefixFaults(values map[string]string) (faults Faults) {
	for _, name := range []string{"ADMIN_ADDRESS", "QUIT_ADDRESS"} {
		if prefix, address, _ := input.Address(values[name], 0); prefix != "" {
			faults = append(faults, fmt.Sprintf("%s=%s can't be used: it serves plain HTTP, so write %s", name, values[name], address))
		}
	}
	prefix, address, _ := input.Address(values["LISTEN_ADDRESS"], 0)
	protocol, hasTLS := input.Protocol(prefix), values["LISTEN_TLS_CERT_FILE"] != ""
	fault := func(why string) {
		faults = append(faults, fmt.Sprintf("LISTEN_ADDRESS=%s %s, or write %s", values["LISTEN_ADDRESS"], why, address))
	}
	switch {
	case prefix == "":
	case protocol == "":
		fault("has a prefix that is none of Kafka's security protocols: use one of them")
	case strings.HasSuffix(protocol, "SSL") && !hasTLS:
		fault("asks for TLS: set LISTEN_TLS_CERT_FILE and LISTEN_TLS_KEY_FILE")
	case strings.HasSuffix(protocol, "PLAINTEXT") && hasTLS:
		fault("asks for no TLS: remove LISTEN_TLS_CERT_FILE")
	}
	asks := strings.HasPrefix(protocol, "SASL_")
	switch {
	case asks && values["LISTEN_SASL_FILE"] == "":
		fault("asks for a login: set LISTEN_SASL_FILE")
	case !asks && protocol != "" && values["LISTEN_SASL_FILE"] != "":
		fault("asks for no login: remove LISTEN_SASL_FILE")
	}
	return faults
}

// doubts returns a warning for each value that is used as given, but is probably a mistake.
func (c *Config) doubts() (warnings []string) {
	_, switchErr := input.Switch(c.StateDir)
	_, wordErr := input.Word(c.StateDir, "none", "memory", "null")
	if clean, err := input.CleanPath(c.StateDir); err == nil && clean != c.StateDir && find("STATE_DIR").literalDoubt(c.StateDir) == "" {
		warnings = append(warnings, fmt.Sprintf("STATE_DIR: a folder with the exact name %q exists, so Oncegate uses it; to use %q, stop Oncegate and move the folder there", c.StateDir, clean))
	} else if switchErr == nil || wordErr == nil {
		warnings = append(warnings, fmt.Sprintf("STATE_DIR=%s is a folder of that name, not a switch: write a path, or remove the setting", c.StateDir))
	}
	if c.AdvertisedHost != "" && unspecified(c.AdvertisedHost) {
		warnings = append(warnings, fmt.Sprintf("ADVERTISED_HOST=%s sends clients to their own machine: set it to the name under which they reach Oncegate", c.AdvertisedHost))
	}
	if c.IdempotencyStore.Addresses != nil {
		warnings = append(warnings, secretDoubts("IDEMPOTENCY_STORE_PASSWORD", c.IdempotencyStorePassword, c.IdempotencyStorePasswordFile)...)
	}
	if c.HasRules() && c.SchemaRegistryURL != nil {
		warnings = append(warnings, secretDoubts("SCHEMA_REGISTRY_PASSWORD", c.SchemaRegistryPassword, c.SchemaRegistryPasswordFile)...)
		warnings = append(warnings, secretDoubts("SCHEMA_REGISTRY_TOKEN", "", File(c.SchemaRegistryTokenFile))...)
	}
	return warnings
}

// secretDoubts warns if a secret looks as if other text was copied with it. The secret is in the
// setting of that name, or in a file.
func secretDoubts(name string, secret Secret, file File) []string {
	text := string(secret)
	if file != "" {
		name += "_FILE"
		text, _ = secrets.Read(string(file)) // the code that uses the secret reports the error
	}
	if doubt := secrets.Doubt(text); doubt != "" {
		return []string{fmt.Sprintf("the secret in %s is sent as given; if it is refused, note that it %s", name, doubt)}
	}
	return nil
}
