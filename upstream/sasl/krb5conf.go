package sasl

import (
	"fmt"
	"os"
	"regexp"

	krb5 "github.com/jcmturner/gokrb5/v8/config"
)

// The library that sarama logs in with reads less of krb5.conf than Java and MIT Kerberos do. It follows no include, and
// distributions keep their realms in included files. The login then fails as if the key were wrong.

// includeLine matches a line that names further files.
var includeLine = regexp.MustCompile(`(?m)^[ \t]*(include(?:dir)?[ \t]+\S+)`)

// checkConfigFile returns an error if no login can work with the krb5.conf.
func (k *Kerberos) checkConfigFile() error {
	conf, err := krb5.Load(k.ConfigFile)
	// A credential cache may have the broker's ticket already, and then needs no KDC. And a check asks no name server.
	if err == nil && k.CCacheFile == "" && !conf.LibDefaults.DNSLookupKDC {
		_, _, err = conf.GetKDCs(k.Realm, true)
	}
	if err == nil {
		return nil
	}
	advice := k.adviceOnInclude()
	if advice == "" {
		advice = "name a file that has only the realm and its KDCs"
	}
	return fmt.Errorf("UPSTREAM_SASL_KERBEROS_CONFIG_FILE=%s can't be used: %w; %s", k.ConfigFile, err, advice)
}

// adviceOnInclude returns what to do about the first include in the krb5.conf, or "" if it has none.
func (k *Kerberos) adviceOnInclude() string {
	text, _ := os.ReadFile(k.ConfigFile) // Check reports a missing file
	found := includeLine.FindSubmatch(text)
	if found == nil {
		return ""
	}
	return fmt.Sprintf("Oncegate does not follow the line %q, so set UPSTREAM_SASL_KERBEROS_CONFIG_FILE to a file that has the realm and its KDCs itself", found[1])
}
