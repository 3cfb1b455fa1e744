package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"
)

// pfx is the envelope of PKCS #12 (RFC 7292).
type pfx struct {
	Version int
	Content struct {
		Type  asn1.ObjectIdentifier
		Parts []byte `asn1:"tag:0,explicit"`
	}
	MAC asn1.RawValue `asn1:"optional"`
}

// isPKCS12 reports whether raw begins like a PKCS12 store: a sequence, version 3, and another
// sequence. It checks only these bytes, so that a damaged store is still recognised.
func isPKCS12(raw []byte) bool {
	if len(raw) < 2 || raw[0] != 0x30 || raw[1] < 0x80 {
		return false
	}
	return bytes.HasPrefix(raw[min(len(raw), 2+int(raw[1]&0x7f)):], []byte{2, 1, 3, 0x30})
}

// readPKCS12 reads a store. If it has no key, all its certificates are trusted. In Java, a key may have
// a password of its own.
func readPKCS12(raw []byte, password, ofKey Password) (store, error) {
	if roundsIn(raw, 0) > maxRounds {
		return store{}, errRounds
	}
	s, err := decodePKCS12(raw, password, ofKey)
	if err != nil && password != "" {
		if open, err := decodePKCS12(raw, "", ofKey); err == nil { // it needs no password
			return open, nil
		}
	}
	return s, err
}

var errNoCertificate = errors.New("it has no certificate for its key")

func decodePKCS12(raw []byte, password, ofKey Password) (s store, _ error) {
	var envelope pfx
	if _, err := asn1.Unmarshal(raw, &envelope); err != nil {
		return s, errors.New("it is damaged, or is not DER: " + convertStore)
	}
	key, first, others, err := pkcs12.DecodeChain(raw, string(password))
	keys := []any{key}
	all := append([]*x509.Certificate{first}, others...)
	unchecked := len(envelope.MAC.FullBytes) == 0
	// The library returns these errors after it has verified the checksum.
	late := []string{"private key missing", "exactly one key", "items in the authenticated safe", "decrypting PKCS#8", "decrypted private key"}
	if unchecked && err != nil || slices.ContainsFunc(late, func(text string) bool { return errContains(err, text) }) {
		keys, all, err = decodeInPieces(envelope, password, ofKey)
	}
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword), errors.Is(err, pkcs12.ErrDecryption):
		return s, errPassword
	case unchecked && (errContains(err, "asn1:") || errContains(err, "trailing data")): // a wrong password may give a valid padding
		return s, errPassword
	case errors.As(err, new(pkcs12.NotImplementedError)):
		return s, fmt.Errorf("%w: %s", err, convertStore)
	case errContains(err, "x509:"):
		return s, fmt.Errorf("%w: remove that entry, or convert the store with keytool -importkeystore -deststoretype JKS", err)
	case err != nil:
		return s, err
	}
	// Java trusts a key's own certificate and the further entries, but not the CAs of the key.
	further := slices.Clone(all)
	for _, key := range keys {
		chain := chainOf(key, all)
		der, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil || len(chain) == 0 {
			return s, cmp.Or(err, errNoCertificate)
		}
		s.keys = append(s.keys, entry{der, ders(chain)})
		s.trusted = append(s.trusted, chain[0].Raw)
		for _, c := range chain { // a CA that also has its own entry occurs a second time
			if i := slices.IndexFunc(further, c.Equal); i >= 0 {
				further = slices.Delete(further, i, i+1)
			}
		}
	}
	s.trusted = append(s.trusted, ders(further)...)
	return s, nil
}

// maxRounds limits the iterations that derive a key from a password. OpenSSL and Java can't write
// more. A damaged file can ask for so many that they take days.
const maxRounds = math.MaxInt32

var errRounds = errors.New("it is damaged, or its password takes more than 2,147,483,647 rounds")

// roundsIn returns the highest iteration count in some DER. Such a count always follows a salt.
func roundsIn(der []byte, depth int) (highest int64) {
	const maxDepth = 32
	for salted := false; len(der) > 0 && depth < maxDepth; {
		var v asn1.RawValue
		var err error
		der, err = asn1.Unmarshal(der, &v)
		if err != nil {
			break
		}
		var rounds int64
		if v.IsCompound || v.Tag == asn1.TagOctetString {
			rounds = roundsIn(v.Bytes, depth+1)
		} else if salted {
			asn1.Unmarshal(v.FullBytes, &rounds) // it may not be a number
		}
		highest = max(highest, rounds)
		salted = v.Tag == asn1.TagOctetString
	}
	return highest
}

// errContains reports whether err contains this text. The library has no values for most of its
// errors.
func errContains(err error, text string) bool {
	return err != nil && strings.Contains(err.Error(), text)
}

func ders(certs []*x509.Certificate) (all [][]byte) {
	for _, c := range certs {
		all = append(all, c.Raw)
	}
	return all
}

// chainOf returns the certificate of a key, then its issuers. A store has them in any order.
func chainOf(key any, all []*x509.Certificate) (chain []*x509.Certificate) {
	signer, ok := key.(crypto.Signer)
	rest := slices.Clone(all)
	isNext := func(c *x509.Certificate) bool {
		if len(chain) == 0 {
			public, comparable := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
			return ok && comparable && public.Equal(signer.Public())
		}
		last := chain[len(chain)-1]
		return !bytes.Equal(last.RawIssuer, last.RawSubject) && bytes.Equal(last.RawIssuer, c.RawSubject)
	}
	for i := slices.IndexFunc(rest, isNext); i >= 0; i = slices.IndexFunc(rest, isNext) {
		chain = append(chain, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
	return chain
}
