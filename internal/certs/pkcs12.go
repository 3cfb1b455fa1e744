package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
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

// isPKCS12 looks only at the first bytes, so that a damaged store is still called one: a
// sequence, version 3, and another sequence.
func isPKCS12(raw []byte) bool {
	if len(raw) < 2 || raw[0] != 0x30 || raw[1] < 0x80 {
		return false
	}
	return bytes.HasPrefix(raw[min(len(raw), 2+int(raw[1]&0x7f)):], []byte{2, 1, 3, 0x30})
}

// readPKCS12 reads a store. If it has no key, all its certificates are trusted.
func readPKCS12(raw []byte, password Password) (store, error) {
	s, err := decodePKCS12(raw, password)
	if err != nil && password != "" {
		if open, err := decodePKCS12(raw, ""); err == nil { // it needs no password
			return open, nil
		}
	}
	return s, err
}

var errNoCertificate = errors.New("it has no certificate for its key")

func decodePKCS12(raw []byte, password Password) (s store, _ error) {
	var envelope pfx
	if _, err := asn1.Unmarshal(raw, &envelope); err != nil {
		return s, errors.New("it is damaged, or is not DER: " + convertStore)
	}
	key, first, others, err := pkcs12.DecodeChain(raw, string(password))
	keys, all, unchecked := []any{key}, append([]*x509.Certificate{first}, others...), len(envelope.MAC.FullBytes) == 0
	// The library finds these after it has checked the checksum.
	if unchecked && err != nil || says(err, "private key missing") || says(err, "exactly one key") || says(err, "items in the authenticated safe") {
		keys, all, err = decodeInPieces(envelope, password)
	}
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword), errors.Is(err, pkcs12.ErrDecryption):
		return s, errPassword
	case unchecked && (says(err, "asn1:") || says(err, "trailing data")): // a wrong password may give a valid padding
		return s, errPassword
	case errors.As(err, new(pkcs12.NotImplementedError)):
		return s, fmt.Errorf("%w: %s", err, convertStore)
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
		s.keys, s.trusted = append(s.keys, entry{der, ders(chain)}), append(s.trusted, chain[0].Raw)
		for _, c := range chain { // a CA that is also an entry of its own is there once more
			if i := slices.IndexFunc(further, c.Equal); i >= 0 {
				further = slices.Delete(further, i, i+1)
			}
		}
	}
	s.trusted = append(s.trusted, ders(further)...)
	return s, nil
}

// says reports whether err has this text. The library has no values for most of its errors.
func says(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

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
