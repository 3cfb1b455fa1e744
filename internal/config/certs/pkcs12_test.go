package certs

import (
	"bytes"
	"encoding/asn1"
	"encoding/pem"
	"path/filepath"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/test/kit/tier"
)

func TestCAWithANegativeSerialNumber(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"old.pem", "old.jks", "old.p12"} {
		if pool, err := Pool("X_CA", at(file), password); err != nil || !trusts(t, pool, "old.pem") {
			t.Errorf("%s: %v", file, err)
		}
	}
}

// Without the limit, each of these files would take hours.
func TestTooManyRounds(t *testing.T) {
	t.Parallel()
	const rounds = 1 << 40
	salt, sha1 := make([]byte, 8), asn1.ObjectIdentifier{1, 3, 14, 3, 2, 26}
	key := []any{[]any{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 1, 3}, []any{salt, rounds}}, make([]byte, 256)}
	block, _ := pem.Decode([]byte(content(t, "root.pem")))
	cert := typed(oidCertBag, marshal(typed(oidCertificate, marshal(block.Bytes))))
	for name, file := range map[string][]byte{
		"the checksum":     marshal([]any{3, typed(oidData, marshal(marshal([]any{part(cert)}))), []any{[]any{[]any{sha1}, make([]byte, 20)}, salt, rounds}}),
		"a key in a store": seal(password, part(cert, typed(oidEncryptedBag, marshal(key)))),
		"a key in PEM":     pem.EncodeToMemory(&pem.Block{Type: encryptedKeyType, Bytes: marshal(key)}),
	} {
		_, err := firstPair("X", at("chain.pem"), write(t, string(file)), Passwords{Key: password})
		mustFail(t, name, err, "more than 2,147,483,647 rounds")
	}
}

// Java stops at 5,000,000 rounds. OpenSSL and release 0.3.0 do not.
func TestMoreRoundsThanJavaTakes_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	if _, err := firstPair("X", at("chain.pem"), at("slow.key"), Passwords{Key: password}); err != nil {
		t.Error(err)
	}
}

// The peer may accept only the key that stays closed.
func TestKeyThatNoPasswordOpens(t *testing.T) {
	t.Parallel()
	file := at("mixed-passwords.p12")
	_, err := Pairs("X", file, file, Passwords{Store: password})
	mustFail(t, "as a key store", err, "1 of its 2 keys")
	_, err = Pool("X_CA", file, password)
	mustFail(t, "as a trust store", err, "1 of its 2 keys")
	if pairs, err := Pairs("X", file, file, Passwords{Store: password, Key: "for-the-key"}); err != nil || len(pairs) != 2 {
		t.Errorf("with both passwords: %d pairs, %v", len(pairs), err)
	}

	// Release 0.3.0 works with such a store if it is JKS.
	file = at("mixed-passwords.jks")
	core, logs := observer.New(zap.WarnLevel)
	client := NewClient("X", Files{CertFile: file, KeyFile: file, Passwords: Passwords{Key: password}}, zap.New(core))
	server := Server{CertFile: file, KeyFile: file, Passwords: Passwords{Key: password}, Log: zap.New(core)}
	for range 2 {
		_, clientErr := client.Config("")
		_, serverErr := server.Config()
		if clientErr != nil || serverErr != nil {
			t.Fatal(clientErr, serverErr)
		}
	}
	if logs.FilterMessageSnippet("keys that its password does not open").Len() != 2 {
		t.Errorf("the log has %v", logs.All())
	}
}

// Java takes one file as the key store and as the trust store, also if the key has a password of its own.
func TestOneStoreForBothUsesWithTwoPasswords(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"two-passwords.jks", "two-passwords.p12"} {
		for _, p := range []Passwords{{Key: "for-the-key"}, {KeyFile: write(t, "for-the-key")}} {
			file := at(name)
			p.CA, p.Store = password, password
			cfg, err := NewClient("X", Files{CAFile: file, CertFile: file, KeyFile: file, Passwords: p}, zap.NewNop()).Config("")
			if err != nil || !trusts(t, cfg.RootCAs, "chain.pem") || trusts(t, cfg.RootCAs, "root.pem") {
				t.Errorf("%s, for a client: %v", name, err)
			}
			server := Server{ClientCAFile: file, CertFile: file, KeyFile: file, Passwords: p, Log: zap.NewNop()}
			if _, err := server.Config(); err != nil {
				t.Errorf("%s, for a server: %v", name, err)
			}
		}
	}
}

// A store may hold anything. Reading it never panics, and gives only keys that fit their certificates.
// The input is also sealed as a store's content, since a checksum keeps most changes from the code behind it.
func FuzzPKCS12(f *testing.F) {
	const quick = 2048 // rounds
	files, _ := filepath.Glob(at("*.p12"))
	for _, file := range files {
		raw := []byte(content(f, filepath.Base(file)))
		var envelope pfx
		if _, err := asn1.Unmarshal(raw, &envelope); err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
		f.Add(bytes.Clone(envelope.Content.Parts))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		if rounds := roundsIn(raw, 0); quick < rounds && rounds <= maxRounds {
			return
		}
		var parts asn1.RawValue
		asn1.Unmarshal(raw, &parts) // it may stay empty
		for _, file := range [][]byte{raw, seal(password, asn1.RawValue{FullBytes: parts.Bytes})} {
			s, err := readPKCS12(file, password, "for-the-key")
			if err != nil {
				continue
			}
			for _, e := range s.keys {
				if _, err := pairOf(e.chain, e.key); err != nil {
					t.Errorf("a key and its certificate: %v", err)
				}
			}
		}
	})
}
