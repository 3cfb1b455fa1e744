package certs

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"
)

// As in OpenSSL, only the files with the names of hashes are trusted. A change of one is noticed.
func TestFolderOfCAs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	put := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	put("root.pem", content(t, "root.pem"))
	put("other.pem", content(t, "other.pem"))
	client := NewClient("TLS", Files{CAFile: dir}, zap.NewNop())
	link := func(name, to string) {
		if err := os.Symlink(to, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	link("00000000.0", "removed.pem")
	_, err := client.Config("host")
	mustFail(t, "only the hash of a removed CA", err, "openssl rehash")
	link("1a2b3c4d.0", "root.pem")
	expect := func(root, other bool) {
		t.Helper()
		if cfg, err := client.Config("host"); err != nil || trusts(t, cfg.RootCAs, "root.pem") != root || trusts(t, cfg.RootCAs, "other.pem") != other {
			t.Errorf("want root %t, other %t: %v", root, other, err)
		}
	}
	expect(true, false)
	put("root.pem", "# replaced\n"+content(t, "other.pem"))
	expect(false, true)
	put("1a2b3c4d.1", content(t, "root.pem"))
	expect(true, true)
}

// Strimzi replaces its CA's key: ca.crt becomes the new CA at once, and the old one gets a name with a date.
func TestFolderOfCAsWithoutHashNames(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	put := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	client := NewClient("TLS", Files{CAFile: dir}, zap.NewNop())
	expect := func(root, other bool) {
		t.Helper()
		if cfg, err := client.Config("host"); err != nil || trusts(t, cfg.RootCAs, "root.pem") != root || trusts(t, cfg.RootCAs, "other.pem") != other {
			t.Errorf("want root %t, other %t: %v", root, other, err)
		}
	}
	put("ca.password", "not a certificate")
	put("other.crt.disabled", content(t, "other.pem"))
	_, err := client.Config("host")
	mustFail(t, "no CA", err, ".crt or .pem")
	put("ca.crt", content(t, "root.pem"))
	put("password.pem", "not a certificate")
	expect(true, false)
	const old = "ca-2027-01-02T10-00-00Z.crt"
	put(old, content(t, "root.pem"))
	put("ca.crt", "# replaced\n"+content(t, "other.pem"))
	expect(true, true)
	if err := os.Remove(filepath.Join(dir, old)); err != nil {
		t.Fatal(err)
	}
	expect(false, true)
}
