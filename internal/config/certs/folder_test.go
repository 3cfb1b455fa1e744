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
	_, err := client.Config("host")
	mustFail(t, "no hashes", err, "openssl rehash")
	for link, to := range map[string]string{"1a2b3c4d.0": "root.pem", "00000000.0": "removed.pem"} {
		if err := os.Symlink(to, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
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
