package certs

import (
	"bytes"
	"encoding/asn1"
	"encoding/pem"
	"path/filepath"
	"testing"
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
		mustFail(t, name, err, "more than 5,000,000 rounds")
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
		if rounds := roundsIn(raw, 0); quick < rounds && rounds <= mostRounds {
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
