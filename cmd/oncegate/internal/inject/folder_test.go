package inject

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
)

func TestStoresInTheFolder(t *testing.T) {
	t.Parallel()
	for format, files := range map[string]map[string]string{
		"an encrypted PEM key": {keyCertificate: "chain.pem", keyKey: "aes.key"},
		"a PKCS12 store":       {"keystore.p12": "openssl.p12"},
		"a JKS store":          {"keystore.jks": "keys.jks"},
	} {
		folder := t.TempDir()
		write := func(name string, content []byte) {
			if err := os.WriteFile(filepath.Join(folder, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for name, from := range files {
			content, err := os.ReadFile("../../../../internal/config/certs/testdata/" + from)
			if err != nil {
				t.Fatal(err)
			}
			write(name, content)
		}
		k := fromFolder(folder, zap.NewNop())
		if _, err := k.renew(t.Context(), time.Now()); err == nil || !strings.Contains(err.Error(), format) || !strings.Contains(err.Error(), keyPassword) {
			t.Errorf("%s without its password: %v", format, err)
		}
		write(keyPassword, []byte("changeit\n"))
		if c, err := k.renew(t.Context(), time.Now()); err != nil || c.Leaf.VerifyHostname("kafka.test") != nil {
			t.Errorf("%s: %v", format, err)
		}
	}
}
