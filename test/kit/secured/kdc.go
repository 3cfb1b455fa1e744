package secured

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// Realm is the Kerberos realm of the KDC.
const Realm = "ONCEGATE.TEST"

// KDC is a key distribution centre of MIT Kerberos on a loopback address.
type KDC struct {
	t   *testing.T
	dir string
	env []string
}

// StartKDC runs a KDC until the test ends. It needs krb5kdc, kdb5_util and kadmin.local
// (Debian: krb5-kdc and krb5-admin-server).
func StartKDC(t *testing.T) *KDC {
	t.Helper()
	kafka.RequireTools(t, errors.Join(kafka.Tool("krb5kdc"), kafka.Tool("kdb5_util"), kafka.Tool("kadmin.local")))
	port, err := kafka.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	addr := fmt.Sprintf("127.0.0.1:%d", port)
	k := &KDC{t: t, dir: t.TempDir()}
	k.env = append(os.Environ(), "KRB5_CONFIG="+k.ConfigFile(), "KRB5_KDC_PROFILE="+k.file("kdc.conf"))
	writeFile(t, k.ConfigFile(), fmt.Sprintf("[libdefaults]\ndefault_realm = %s\ndns_lookup_kdc = false\nudp_preference_limit = 1\n[realms]\n%s = {\n kdc = %s\n}\n", Realm, Realm, addr))
	writeFile(t, k.file("kdc.conf"), fmt.Sprintf("[kdcdefaults]\nkdc_listen = \"\"\nkdc_tcp_listen = %s\n[realms]\n%s = {\n database_name = %s\n key_stash_file = %s\n}\n", addr, Realm, k.file("principal"), k.file("stash")))
	k.run("kdb5_util", "create", "-s", "-P", "master")
	cmd := exec.Command("krb5kdc", "-n")
	cmd.Env = k.env
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	})
	return k
}

// ConfigFile returns the path of a krb5.conf for clients of the KDC.
func (k *KDC) ConfigFile() string { return k.file("krb5.conf") }

func (k *KDC) file(name string) string { return filepath.Join(k.dir, name) }

func (k *KDC) run(name string, args ...string) {
	k.t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Env = k.env
	if out, err := cmd.CombinedOutput(); err != nil {
		k.t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

// Keytab returns the path of a file with a principal's key. It creates the principal if
// necessary.
func (k *KDC) Keytab(principal string) string {
	k.t.Helper()
	file := k.file(strings.ReplaceAll(principal, "/", "_") + ".keytab")
	if _, err := os.Stat(file); err == nil {
		return file
	}
	k.run("kadmin.local", "addprinc", "-randkey", principal)
	k.run("kadmin.local", "ktadd", "-k", file, principal)
	return file
}

// AddUser creates a principal with a password.
func (k *KDC) AddUser(principal, password string) {
	k.t.Helper()
	k.run("kadmin.local", "addprinc", "-pw", password, principal)
}

// brokerConfig returns the broker settings for Kerberos.
func (k *KDC) brokerConfig() map[string]string {
	const service = "kafka/127.0.0.1"
	return map[string]string{
		"listener.name.kerberos.sasl.enabled.mechanisms":    "GSSAPI",
		"listener.name.kerberos.sasl.kerberos.service.name": "kafka",
		"listener.name.kerberos.gssapi.sasl.jaas.config": fmt.Sprintf(
			"com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=%q principal=%q;", k.Keytab(service), service+"@"+Realm),
	}
}
