package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"go.uber.org/zap"
)

// testdata/make.sh has made the files, with openssl and keytool.
const password = "changeit"

func at(name string) string { return filepath.Join("testdata", name) }

func content(t testing.TB, name string) string {
	t.Helper()
	b, err := os.ReadFile(at(name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func write(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func firstPair(prefix, cert, key string, p Passwords) (first tls.Certificate, _ error) {
	pairs, err := Pairs(prefix, cert, key, p)
	if err == nil {
		first = pairs[0]
	}
	return first, err
}

// trusts reports whether the CA in a PEM file is in pool.
func trusts(t *testing.T, pool *x509.CertPool, name string) bool {
	t.Helper()
	block, _ := pem.Decode([]byte(content(t, name)))
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Verify(x509.VerifyOptions{Roots: pool})
	return err == nil
}

// mustFail checks that err says want, and has no password in it.
func mustFail(t *testing.T, name string, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), password) || strings.Contains(err.Error(), "mistaken") {
		t.Errorf("%s: want %q, got %v", name, want, err)
	}
}

func TestTrustStores(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		file     string
		password Password
		trusted  string // or else
		fault    string
	}{
		{"root.pem", "", "root.pem", ""},
		{"root.pem", "not needed", "root.pem", ""},
		{"root.der", "", "root.pem", ""},
		{"trust.jks", password, "root.pem", ""},
		{"trust.jks", "", "root.pem", ""}, // as in Java
		{"trust.p12", password, "root.pem", ""},
		{"trust-openssl.p12", password, "root.pem", ""},
		{"openssl.p12", password, "its key's certificate", ""}, // as in Java
		{"open.p12", "not needed", "its key's certificate", ""},
		{"both.jks", password, "other.pem", ""}, // and not the CA of its key
		{"both.p12", password, "other.pem", ""},
		{"trust-nomac.p12", password, "root.pem", ""},
		{"two-keys.p12", password, "other.pem", ""}, // the certificate of its second key
		{"old.jks", password, "root.pem", ""},
		{"old.p12", password, "root.pem", ""},
		{"trusted.pem", "", "root.pem", ""},
		{"distrusted.pem", "", "other.pem", ""},
		{"for-clients.pem", "", "", "trust settings forbid this use"},
		{"trust-nomac.p12", "mistaken", "", "is a PKCS12 store, and its password"},
		{"trust.jks", "mistaken", "", "is a JKS store, and its password (X_CA_PASSWORD) does not open it"},
		{"trust.jks", password + "\n", "", "the password ends with a newline"},
		{"trust.p12", "", "", "is a PKCS12 store, and needs its password: set X_CA_PASSWORD"},
		{"trust-openssl.p12", "mistaken", "", "is a PKCS12 store, and its password"},
		{"trust.jceks", password, "", "is a JCEKS store: convert it"},
		{"root.p7b", "", "", "is PKCS #7: convert it"},
		{"leaf.key", "", "", "holds no certificate in PEM form, but a PRIVATE KEY"},
		{"make.sh", "", "", "holds no certificate in PEM form"},
	} {
		pool, err := Pool("X_CA", at(c.file), c.password)
		if c.fault != "" {
			mustFail(t, c.file, err, c.fault)
			continue
		}
		for _, ca := range []string{"root.pem", "other.pem"} {
			if err != nil || trusts(t, pool, ca) != (ca == c.trusted) {
				t.Errorf("%s must trust only %s, but is wrong about %s (%v)", c.file, c.trusted, ca, err)
			}
		}
	}
}

func TestKeyStores(t *testing.T) {
	t.Parallel()
	want, err := tls.LoadX509KeyPair(at("chain.pem"), at("leaf.key"))
	if err != nil {
		t.Fatal(err)
	}
	works := func(cert, key string, p Passwords) {
		t.Helper()
		got, err := firstPair("X", at(cert), at(key), p)
		if err != nil || len(got.Certificate) < 2 || !bytes.Equal(got.Certificate[0], want.Certificate[0]) || !bytes.Equal(got.Certificate[1], want.Certificate[1]) {
			t.Errorf("%s: a chain of %d, %v", key, len(got.Certificate), err)
		}
	}
	fails := func(cert, key string, p Passwords, want string) {
		t.Helper()
		_, err := firstPair("X", at(cert), at(key), p)
		mustFail(t, key, err, want)
	}
	for key, format := range map[string]string{
		"aes.key": "an encrypted PEM key", "sha512.key": "an encrypted PEM key", "des3.key": "an encrypted PEM key", "scrypt.key": "an encrypted PEM key",
		"pbe.key": "an encrypted PEM key", "traditional.key": "an encrypted PEM key", "traditional-des3.key": "an encrypted PEM key",
		"aes.der": "an encrypted DER key", "bundle.pem": "an encrypted PEM key",
		"keys.jks": "a JKS store", "both.jks": "a JKS store",
		"openssl.p12": "a PKCS12 store", "legacy.p12": "a PKCS12 store", "both.p12": "a PKCS12 store",
		"nomac.p12": "a PKCS12 store", "java-nomac.p12": "a PKCS12 store",
	} {
		cert, whole := "chain.pem", strings.HasSuffix(format, "store") || key == "bundle.pem"
		if whole {
			cert = key
		}
		if HoldsPair(at(key)) != whole {
			t.Errorf("HoldsPair(%s) is not %v", key, whole)
		}
		works(cert, key, Passwords{Key: password})
		works(cert, key, Passwords{Store: password})
		fails(cert, key, Passwords{}, "is "+format+", and needs its password: set X_KEY_PASSWORD")
		fails(cert, key, Passwords{Key: "mistaken"}, "is "+format+", and its password (X_KEY_PASSWORD) does not open it")
	}
	works("chain.pem", "leaf.key", Passwords{Key: "not needed"})
	works("chain.pem", "openssl.p12", Passwords{KeyFile: write(t, "\ufeff"+password+"\r\n")})
	leaf, middle, _ := strings.Cut(content(t, "chain.pem"), "-----END CERTIFICATE-----\n")
	if got, err := firstPair("X", write(t, middle+leaf+"-----END CERTIFICATE-----\n"), at("leaf.key"), Passwords{}); err != nil || !slices.EqualFunc(got.Certificate, want.Certificate, bytes.Equal) {
		t.Errorf("a chain that begins with its CA: %v", err)
	}
	works("open.p12", "open.p12", Passwords{})
	works("umlaut.jks", "umlaut.jks", Passwords{Store: "geändert"})
	works("two-passwords.jks", "two-passwords.jks", Passwords{Key: "for-the-key", Store: password})
	works("two-passwords.jks", "two-passwords.jks", Passwords{Key: "for-the-key"})
	fails("two-passwords.jks", "two-passwords.jks", Passwords{Store: password}, "does not open it")
	works("two-passwords.p12", "two-passwords.p12", Passwords{Key: "for-the-key", Store: password})
	fails("two-passwords.p12", "two-passwords.p12", Passwords{Store: password}, "does not open it")
	fails("two-passwords.p12", "two-passwords.p12", Passwords{Key: "for-the-key", Store: "mistaken"}, "does not open it")
	works("chain.pem", "two-keys.jks", Passwords{Key: password})
	works("chain.pem", "two-keys.p12", Passwords{Key: password})
	works("plain-nomac.p12", "plain-nomac.p12", Passwords{})
	fails("trust.jks", "trust.jks", Passwords{Key: password}, "it is a trust store")
	fails("trust.p12", "trust.p12", Passwords{Key: password}, "it is a trust store")
	fails("chain.pem", "md5.key", Passwords{Key: password}, "convert it with openssl pkcs8")
	fails("leaf.key", "chain.pem", Passwords{}, "holds no certificate in PEM form, but a PRIVATE KEY")
	fails("root.pem", "aes.key", Passwords{Key: password}, "does not match")
}

// However a PEM file was saved, all its certificates count, also the first.
func TestFormsOfPEM(t *testing.T) {
	t.Parallel()
	for name, form := range map[string]func(string) string{
		"BOM":  func(s string) string { return "\ufeff" + s },
		"CRLF": strings.NewReplacer("\n", "\r\n").Replace,
		"UTF-16": func(s string) (out string) {
			for _, c := range utf16.Encode([]rune("\ufeff" + s)) {
				out += string([]byte{byte(c), byte(c >> 8)})
			}
			return out
		},
		"indented":      func(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") },
		"on one line":   strings.NewReplacer("\n", " ").Replace,
		"escaped":       strings.NewReplacer("\n", `\n`).Replace,
		"joined by cat": strings.NewReplacer("-----\n-----", "----------").Replace,
	} {
		pool, err := Pool("X_CA", write(t, form(content(t, "root.pem")+content(t, "other.pem"))), "")
		if err != nil || !trusts(t, pool, "root.pem") || !trusts(t, pool, "other.pem") {
			t.Errorf("%s: a CA is missing (%v)", name, err)
		}
		for _, key := range []string{"leaf.key", "traditional.key"} {
			pair, err := firstPair("X", write(t, form(content(t, "chain.pem"))), write(t, form(content(t, key))), Passwords{Key: password})
			if err != nil || len(pair.Certificate) != 2 {
				t.Errorf("%s, %s: a chain of %d, %v", name, key, len(pair.Certificate), err)
			}
		}
	}
	for _, off := range []string{"# " + content(t, "other.pem"), "old: " + content(t, "other.pem"), "#" + strings.ReplaceAll(content(t, "other.pem"), "\n", "\n#")} {
		pool, err := Pool("X_CA", write(t, off+"\n"+content(t, "root.pem")), "")
		if err != nil || !trusts(t, pool, "root.pem") || trusts(t, pool, "other.pem") {
			t.Errorf("a CA that is commented out as %.8q: %v", off, err)
		}
	}
}

// No CA of a bundle is dropped silently because a part of the file is in another encoding.
func TestUTF16WithoutAMarkIsRefusedByName(t *testing.T) {
	t.Parallel()
	wide := strings.Join(strings.Split(content(t, "other.pem"), ""), "\x00") + "\x00"
	for _, text := range []string{wide, content(t, "root.pem") + wide} {
		if _, err := Pool("X_CA", write(t, text), ""); !strings.Contains(fmt.Sprint(err), "UTF-16") {
			t.Error(err)
		}
	}
}

func TestPEMInProperties(t *testing.T) {
	t.Parallel()
	for lineEnd, names := range map[string][3]string{
		" \\\n  ": {"ssl.truststore.certificates", "ssl.keystore.certificate.chain", "ssl.keystore.key"},
		"\\\n":    {"ssl.truststore.certificates", "ssl.keystore.certificate.chain", "ssl.keystore.key"},
		`\n`:      {"ssl.ca.pem", "ssl.certificate.pem", "ssl.key.pem"},
	} {
		var text string
		for i, file := range []string{"other.pem", "chain.pem", "pbe.key"} {
			text += fmt.Sprintf("%s=%s\n", names[i], strings.ReplaceAll(strings.TrimSpace(content(t, file)), "\n", lineEnd))
		}
		path := write(t, text)
		if pool, err := Pool("X_CA", path, ""); err != nil || !trusts(t, pool, "other.pem") || trusts(t, pool, "chain.pem") {
			t.Errorf("%q: the wrong CAs (%v)", lineEnd, err)
		}
		if pair, err := firstPair("X", path, path, Passwords{Key: password}); err != nil || len(pair.Certificate) != 2 {
			t.Errorf("%q: a chain of %d, %v", lineEnd, len(pair.Certificate), err)
		}
	}
}

// handshake connects a client with these files to a server for kafka.test.
func handshake(t *testing.T, server *tls.Config, client *Client, host string) error {
	t.Helper()
	cfg, err := client.Config(host)
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", server)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if conn, err := l.Accept(); err == nil {
			conn.Write([]byte{1})
			conn.Close()
		}
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, err = tls.Client(conn, cfg).Read(make([]byte, 1))
	return err
}

// Both sides have only stores. AnyName leaves out the check of the name, and no other.
func TestHandshakeWithStores(t *testing.T) {
	t.Parallel()
	p := Passwords{CA: password, Key: password}
	server, err := (&Server{CertFile: at("both.p12"), KeyFile: at("both.p12"), ClientCAFile: at("trust.p12"), Passwords: p, Log: zap.NewNop()}).Config()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		ca, host string
		anyName  bool
		fault    string
	}{
		{"trust.jks", "kafka.test", false, ""},
		{"trust.jks", "other.test", false, "not other.test"},
		{"trust.jks", "other.test", true, ""},
		{"other.pem", "kafka.test", true, "unknown authority"},
	} {
		files := Files{CAFile: at(c.ca), CertFile: at("keys.jks"), KeyFile: at("keys.jks"), AnyName: c.anyName, Passwords: p}
		if err := handshake(t, server, NewClient("X", files, zap.NewNop()), c.host); c.fault != "" {
			mustFail(t, c.host, err, c.fault)
		} else if err != nil {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// As in Java, a client takes the key whose CA the server names. A server takes the one for its name.
func TestSeveralKeys(t *testing.T) {
	t.Parallel()
	p := Passwords{Key: password}
	for _, keys := range []string{at("two-keys.jks"), at("two-keys.p12")} {
		for _, ca := range []string{"for-clients.pem", "other.pem"} {
			server, err := (&Server{CertFile: keys, KeyFile: keys, ClientCAFile: at(ca), Passwords: p, Log: zap.NewNop()}).Config()
			if err == nil {
				err = handshake(t, server, NewClient("X", Files{CAFile: at("root.pem"), CertFile: keys, KeyFile: keys, Passwords: p}, zap.NewNop()), "kafka.test")
			}
			if err != nil {
				t.Errorf("%s, for %s: %v", keys, ca, err)
			}
		}
	}
}

// A store that is cut short, as while it is copied, gives an error that still names its format.
func TestDamagedFiles(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"keys.jks": "is a JKS store that", "openssl.p12": "is a PKCS12 store that", "aes.der": "holds no"} {
		whole := content(t, name)
		for n := 8; n < len(whole); n += 53 {
			path := write(t, whole[:n])
			_, err := firstPair("X", path, path, Passwords{Key: password})
			mustFail(t, name, err, want)
		}
	}
	block, _ := pem.Decode([]byte(content(t, "aes.key")))
	var key encryptedKey
	if _, err := asn1.Unmarshal(block.Bytes, &key); err != nil {
		t.Fatal(err)
	}
	key.Data = key.Data[1:] // no longer whole blocks of the cipher
	_, err := firstPair("X", at("chain.pem"), write(t, string(marshal(key))), Passwords{Key: password})
	mustFail(t, "aes.key", err, "it is damaged")
}

// One store serves both sides, and each of its keys has one purpose.
func TestKeysOfEachPurpose(t *testing.T) {
	t.Parallel()
	keys, p := at("purposes.p12"), Passwords{Key: password}
	server, err := (&Server{CertFile: keys, KeyFile: keys, Passwords: p, Log: zap.NewNop()}).current(nil)
	if err != nil {
		t.Fatal(err)
	}
	client, err := NewClient("X", Files{CertFile: keys, KeyFile: keys, Passwords: p}, zap.NewNop()).Config("kafka.test")
	if err != nil {
		t.Fatal(err)
	}
	for want, cfg := range map[string]*tls.Config{"server": server, "client": client} {
		if all := cfg.Certificates; len(all) != 1 || all[0].Leaf.Subject.CommonName != want {
			t.Errorf("the %s has %d certificates; the first is for %s", want, len(all), all[0].Leaf.Subject)
		}
	}
}
