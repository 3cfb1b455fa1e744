package certs

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"encoding/binary"
	"errors"
	"slices"
	"unicode/utf16"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

var (
	jksMagic   = []byte{0xfe, 0xed, 0xfe, 0xed}
	jceksMagic = []byte{0xce, 0xce, 0xce, 0xce}

	errDamaged = errors.New("it is damaged or cut short")
)

// jksDigest returns the last bytes of a store with this content and password.
func jksDigest(content []byte, password Password) []byte {
	h := sha1.New()
	binary.Write(h, binary.BigEndian, utf16.Encode([]rune(string(password))))
	h.Write([]byte("Mighty Aphrodite"))
	h.Write(content)
	return h.Sum(nil)
}

// loadJKS reads the entries of a store. The store's password encrypts nothing, and is only part of
// a checksum. Like Java, loadJKS does not verify the checksum if there is no password.
func loadJKS(raw []byte, password Password) (keystore.KeyStore, error) {
	entries := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	content := raw[:max(0, len(raw)-sha1.Size)]
	if entries.Load(bytes.NewReader(slices.Concat(content, jksDigest(content, ""))), nil) != nil {
		return entries, errDamaged
	}
	if password != "" && !bytes.HasSuffix(raw, jksDigest(content, password)) {
		return entries, errPassword
	}
	return entries, nil
}

// trustedInJKS returns what Java trusts in a store: the trusted entries, and the certificates of keys.
func trustedInJKS(raw []byte, password Password) (trusted [][]byte, _ error) {
	entries, err := loadJKS(raw, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range entries.Aliases() {
		if entry, err := entries.GetTrustedCertificateEntry(alias); err == nil {
			trusted = append(trusted, entry.Certificate.Content)
		} else if chain, _ := entries.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			trusted = append(trusted, chain[0].Content)
		}
	}
	return trusted, nil
}

// keysInJKS returns the keys of a store that the password opens.
func keysInJKS(raw []byte, p Passwords) (s store, _ error) {
	entries, err := loadJKS(raw, p.Store)
	if err != nil {
		return s, err
	}
	aliases := slices.DeleteFunc(entries.Aliases(), entries.IsTrustedCertificateEntry)
	if len(aliases) == 0 {
		return s, nil
	}
	var latin1 []byte // the library treats each byte as a character
	for _, c := range cmp.Or(p.Key, p.Store) {
		if c > 0xff {
			return s, errors.New("its password has a character that is not in Latin-1: change it with keytool -keypasswd")
		}
		latin1 = append(latin1, byte(c))
	}
	for _, alias := range aliases {
		if found, err := entries.GetPrivateKeyEntry(alias, latin1); err == nil {
			e := entry{key: found.PrivateKey}
			for _, c := range found.CertificateChain {
				e.chain = append(e.chain, c.Content)
			}
			s.keys = append(s.keys, e)
		}
	}
	if s.keys == nil {
		return s, errPassword
	}
	s.locked = len(aliases) - len(s.keys)
	return s, nil
}
