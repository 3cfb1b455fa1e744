package sasl

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	includeDir = "includedir /etc/krb5.conf.d/\n"
	realms     = "[realms]\nTEST = {\n kdc = 127.0.0.1:1\n}\n"
)

func withKrb5Conf(t *testing.T, text string) Config {
	t.Helper()
	path := filepath.Join(t.TempDir(), "krb5.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Config{Mechanism: GSSAPI, User: "shop", Password: FixedSecret("made-up"), Kerberos: Kerberos{Realm: "TEST", ConfigFile: path}}
}

func TestCheckNamesWhatIsWrongWithKrb5Conf(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ text, want string }{
		"the realm is in the file":    {realms, "<nil>"},
		"also beside an include":      {includeDir + realms, "<nil>"},
		"the name server has the KDC": {includeDir + "[libdefaults]\ndns_lookup_kdc = true\n", "<nil>"},
		"the realm is in a folder":    {includeDir + "[libdefaults]\n", `does not follow the line "includedir /etc/krb5.conf.d/"`},
		"an include in a section":     {"[libdefaults]\ninclude /etc/shop.conf\n" + realms, `does not follow the line "include /etc/shop.conf"`},
		"an include in a comment":     {"# " + includeDir, "no KDCs defined in configuration for realm TEST; name a file"},
		"a value of a newer Kerberos": {"[libdefaults]\ndns_canonicalize_hostname = fallback\n" + realms, "dns_canonicalize_hostname = fallback"},
	} {
		cfg := withKrb5Conf(t, c.text)
		if got := fmt.Sprint(errors.Join(Check(&cfg)...)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestACredentialCacheNeedsNoKDC(t *testing.T) {
	t.Parallel()
	cfg := withKrb5Conf(t, includeDir)
	cfg.Kerberos.CCacheFile = cfg.Kerberos.ConfigFile // Check doesn't read it
	if errs := Check(&cfg); errs != nil {
		t.Error(errs)
	}
}

// Check can't know what the included files have.
func TestAdviceAfterAFailedLoginNamesTheInclude(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{realms: false, includeDir + realms: true} {
		if got := NewAuthenticator(withKrb5Conf(t, text)).Advice(nil); strings.Contains(got, "includedir") != want {
			t.Errorf("for %q: %s", text, got)
		}
	}
}
