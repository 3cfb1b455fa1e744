package inject

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"

	"github.com/oncegate/oncegate/internal/config/certs"
)

// keyPassword is the file with the password of an encrypted key or a store.
const keyPassword = "tls.password"

// readFolder reads tls.crt and tls.key, or else a store with one of cert-manager's file names.
func readFolder(folder string) (*tls.Certificate, error) {
	find := func(names ...string) string {
		for _, name := range names {
			if _, err := os.Stat(filepath.Join(folder, name)); err == nil {
				return filepath.Join(folder, name)
			}
		}
		return ""
	}
	cert := cmp.Or(find(keyCertificate, "keystore.p12", "keystore.jks"), filepath.Join(folder, keyCertificate))
	key := filepath.Join(folder, keyKey)
	if find(keyKey) == "" && certs.HoldsPair(cert) {
		key = cert
	}
	c, err := certs.ReadPair(cert, key, certs.Passwords{KeyFile: find(keyPassword)}, "the file "+filepath.Join(folder, keyPassword))
	if err == nil && c.Leaf == nil {
		c.Leaf, err = x509.ParseCertificate(c.Certificate[0])
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", folder, err)
	}
	return &c, nil
}
