package config

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
)

// tlsFaults checks the settings of TLS, on both sides.
func tlsFaults(values map[string]string) (faults Faults) {
	if v := values["UPSTREAM_TLS"]; v == "" || v == "off" {
		for _, s := range settings {
			if strings.HasPrefix(s.name, "UPSTREAM_TLS_") && values[s.name] != "" {
				faults = append(faults, fmt.Sprintf("%s is set, but UPSTREAM_TLS=off: set UPSTREAM_TLS=on, or nothing is encrypted", s.name))
			}
		}
	}
	if (values["UPSTREAM_TLS_CERT_FILE"] == "") != (values["UPSTREAM_TLS_KEY_FILE"] == "") {
		faults = append(faults, "UPSTREAM_TLS_CERT_FILE and UPSTREAM_TLS_KEY_FILE: one is set without the other")
	}
	if (values["LISTEN_TLS_CERT_FILE"] == "") != (values["LISTEN_TLS_KEY_FILE"] == "") {
		faults = append(faults, "LISTEN_TLS_CERT_FILE and LISTEN_TLS_KEY_FILE: one is set without the other")
	}
	if values["LISTEN_TLS_CERT_FILE"] == "" && values["LISTEN_TLS_CLIENT_CA_FILE"] != "" {
		faults = append(faults, "LISTEN_TLS_CLIENT_CA_FILE is set, but LISTEN_TLS_CERT_FILE is not: clients send certificates only with TLS")
	}
	if values["UPSTREAM_TLS_VERIFY"] == "chain" && values["UPSTREAM_TLS_SERVER_NAME"] != "" {
		faults = append(faults, "UPSTREAM_TLS_SERVER_NAME is set, but UPSTREAM_TLS_VERIFY=chain checks no name: remove one of them")
	}
	for _, prefix := range tlsPrefixes {
		faults = append(faults, passwordFaults(prefix, values)...)
	}
	return faults
}

// passwordFaults checks the passwords for the files whose settings begin with prefix.
func passwordFaults(prefix string, values map[string]string) (faults Faults) {
	for _, one := range [][2]string{
		{"_CA_PASSWORD", "_CA_FILE"}, {"_CLIENT_CA_PASSWORD", "_CLIENT_CA_FILE"},
		{"_KEY_PASSWORD", "_KEY_FILE"}, {"_KEY_PASSWORD_FILE", "_KEY_FILE"}, {"_STORE_PASSWORD", "_KEY_FILE"},
	} {
		if password, file := prefix+one[0], prefix+one[1]; isSetting(password) && values[password] != "" && values[file] == "" {
			faults = append(faults, fmt.Sprintf("%s is set, but %s is not", password, file))
		}
	}
	if values[prefix+"_KEY_PASSWORD"] != "" && values[prefix+"_KEY_PASSWORD_FILE"] != "" {
		faults = append(faults, fmt.Sprintf("%s_KEY_PASSWORD and %[1]s_KEY_PASSWORD_FILE are set: set one of them", prefix))
	}
	return faults
}

// protocolFaults checks the other settings against a prefix such as SASL_SSL:// in UPSTREAM_BROKERS.
// SASL without a mechanism is only a warning, because the clients may log in themselves.
func protocolFaults(values map[string]string) (faults Faults, warnings []string) {
	_, protocol, _ := input.Brokers(values["UPSTREAM_BROKERS"])
	if protocol == "" {
		return nil, nil
	}
	const login = "UPSTREAM_SASL_MECHANISM with its user and password or token, unless the clients log in themselves"
	says := "UPSTREAM_BROKERS begins with " + protocol + "://"
	wantsTLS, hasTLS := strings.HasSuffix(protocol, "SSL"), values["UPSTREAM_TLS"] == "on"
	wantsSASL, hasSASL := strings.HasPrefix(protocol, "SASL"), values["UPSTREAM_SASL_MECHANISM"] != ""
	switch {
	case wantsTLS && !hasTLS && wantsSASL && !hasSASL:
		faults = append(faults, says+": set UPSTREAM_TLS=on, and "+login)
	case wantsTLS && !hasTLS:
		faults = append(faults, says+": set UPSTREAM_TLS=on")
	case !wantsTLS && hasTLS:
		faults = append(faults, says+", but UPSTREAM_TLS=on: correct one of them")
	case wantsSASL && !hasSASL:
		warnings = append(warnings, says+", but Oncegate has no login: set "+login)
	}
	if !wantsSASL && hasSASL {
		faults = append(faults, says+", which has no login, but UPSTREAM_SASL_MECHANISM is set: correct one of them")
	}
	return faults, warnings
}

// uncheckedNames warns if any certificate of a trusted CA is accepted as a broker's.
func (c *Config) uncheckedNames() []string {
	if c.UpstreamTLSVerify != "chain" {
		return nil
	}
	return []string{"UPSTREAM_TLS_VERIFY=chain lets anyone with a certificate from a trusted CA pose as a broker: if the brokers' certificates have their names, set UPSTREAM_TLS_VERIFY=name"}
}

// rule says which variables belong together.
type rule struct {
	needs []string
	oneOf []string
	may   []string
}

// saslRules has a rule for each mechanism, and for UPSTREAM_SASL_TOKEN_URL, which
// needs further variables.
var saslRules = map[string]rule{
	"PLAIN":         {needs: []string{"USER"}, oneOf: []string{"PASSWORD", "PASSWORD_FILE"}},
	"SCRAM-SHA-256": {needs: []string{"USER"}, oneOf: []string{"PASSWORD", "PASSWORD_FILE"}},
	"SCRAM-SHA-512": {needs: []string{"USER"}, oneOf: []string{"PASSWORD", "PASSWORD_FILE"}},
	"OAUTHBEARER":   {oneOf: []string{"TOKEN_FILE", "TOKEN_COMMAND", "TOKEN_URL"}, may: []string{"EXTENSIONS"}},
	"TOKEN_URL":     {needs: []string{"CLIENT_ID"}, oneOf: []string{"CLIENT_SECRET", "CLIENT_SECRET_FILE"}, may: []string{"SCOPES", "AUDIENCE", "OAUTH_CA_FILE", "OAUTH_CA_PASSWORD"}},
	"AWS_MSK_IAM":   {may: []string{"AWS_REGION"}},
	"GSSAPI": {
		needs: []string{"USER", "KERBEROS_REALM"},
		oneOf: []string{"KERBEROS_KEYTAB_FILE", "KERBEROS_CCACHE_FILE", "PASSWORD", "PASSWORD_FILE"},
		may:   []string{"KERBEROS_SERVICE", "KERBEROS_CONFIG_FILE"},
	},
}

// saslFaults checks the settings of SASL to the brokers.
func saslFaults(c *Config, values map[string]string) (faults Faults) {
	const prefix = "UPSTREAM_SASL_"
	set := make(map[string]bool)
	for _, s := range settings {
		if name, ok := strings.CutPrefix(s.name, prefix); ok && values[s.name] != "" && name != "MECHANISM" {
			set[name] = true
		}
	}
	mechanism := string(c.UpstreamSASLMechanism)
	if mechanism == "" {
		if values[prefix+"MECHANISM"] == "" && len(set) > 0 {
			faults = append(faults, fmt.Sprintf("UPSTREAM_SASL_MECHANISM is not set, but %s is: choose %s", prefix+slices.Sorted(maps.Keys(set))[0], accepted("UPSTREAM_SASL_MECHANISM")))
		}
		return faults
	}
	unused := maps.Clone(set)
	apply := func(of, key string) {
		r := saslRules[key]
		for _, name := range r.needs {
			delete(unused, name)
			if !set[name] {
				faults = append(faults, fmt.Sprintf("%s needs %s", of, prefix+name))
			}
		}
		var given []string
		for _, name := range r.oneOf {
			delete(unused, name)
			if set[name] {
				given = append(given, prefix+name)
			}
		}
		switch {
		case len(given) > 1:
			faults = append(faults, fmt.Sprintf("%s are set: set one of them", strings.Join(given, " and ")))
		case len(given) == 0 && len(r.oneOf) > 0:
			faults = append(faults, fmt.Sprintf("%s needs %s", of, prefix+strings.Join(r.oneOf, " or "+prefix)))
		}
		for _, name := range r.may {
			delete(unused, name)
		}
	}
	apply("UPSTREAM_SASL_MECHANISM="+mechanism, mechanism)
	if mechanism == "OAUTHBEARER" && set["TOKEN_URL"] {
		apply("UPSTREAM_SASL_TOKEN_URL", "TOKEN_URL")
		if !safeURL(string(c.UpstreamSASLTokenURL)) {
			faults = append(faults, "UPSTREAM_SASL_TOKEN_URL can't be used: it must be an https URL without a user, or an http URL of a loopback host")
		}
		faults = append(faults, passwordFaults(prefix+"OAUTH", values)...)
	}
	if mechanism == "AWS_MSK_IAM" && c.UpstreamSASLAWSRegion == "" {
		faults = append(faults, "UPSTREAM_SASL_MECHANISM=AWS_MSK_IAM needs UPSTREAM_SASL_AWS_REGION or AWS_REGION")
	}
	for _, name := range slices.Sorted(maps.Keys(unused)) {
		faults = append(faults, fmt.Sprintf("%s is set, but UPSTREAM_SASL_MECHANISM=%s does not use it", prefix+name, mechanism))
	}
	return faults
}

// safeURL reports whether a client secret may be sent to this URL.
func safeURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil {
		return false
	}
	return u.Scheme == "https" || u.Scheme == "http" && loopback(u.Hostname())
}
