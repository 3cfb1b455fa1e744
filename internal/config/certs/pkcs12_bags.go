package certs

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"

	"software.sslmate.com/src/go-pkcs12"
)

// The library has all ciphers of PKCS #12, but offers them only for a whole store with a checksum,
// one key and a certificate. This file builds such stores in memory around what has to be read.

var (
	oidData         = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidKeyBag       = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 1}
	oidEncryptedBag = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
	oidCertBag      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}
	oidCertificate  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 22, 1}
	oidPBKDF2       = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidPBMAC1       = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 14}
	oidHMACSHA256   = asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}
)

// element is a part of a store, or a bag in a part.
type element struct {
	Whole   asn1.RawContent
	Type    asn1.ObjectIdentifier
	Content asn1.RawValue `asn1:"tag:0,explicit"`
}

func (e element) raw() asn1.RawValue { return asn1.RawValue{FullBytes: e.Whole} }

// splitParts returns the parts of a store without their keys, and the bags of the keys. A key in a
// part that is encrypted as a whole stays there.
func splitParts(envelope pfx) (parts, keys []any, _ error) {
	var all []element
	if _, err := asn1.Unmarshal(envelope.Content.Parts, &all); err != nil {
		return nil, nil, errDamaged
	}
	for _, p := range all {
		if !p.Type.Equal(oidData) {
			parts = append(parts, p.raw())
			continue
		}
		var content []byte
		var bags []element
		asn1.Unmarshal(p.Content.Bytes, &content) // without content, the next call fails
		if _, err := asn1.Unmarshal(content, &bags); err != nil {
			return nil, nil, errDamaged
		}
		for _, bag := range bags {
			if bag.Type.Equal(oidKeyBag) || bag.Type.Equal(oidEncryptedBag) {
				keys = append(keys, bag.raw())
			} else if bag.Type.Equal(oidCertBag) {
				parts = append(parts, part(bag.raw()))
			}
		}
	}
	return parts, keys, nil
}

// decodeInPieces returns all keys and certificates of a store. One of the passwords must open each key. It does
// not check the store's checksum.
func decodeInPieces(envelope pfx, password, ofKey Password) (keys []any, certs []*x509.Certificate, _ error) {
	parts, bags, err := splitParts(envelope)
	if err != nil {
		return nil, nil, err
	}
	spare, _ := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	for _, p := range parts {
		_, first, others, err := pkcs12.DecodeChain(seal(password, p, part(typed(oidKeyBag, spare))), string(password))
		if errContains(err, "exactly one key") {
			var key any
			key, first, others, err = pkcs12.DecodeChain(seal(password, p), string(password))
			keys = append(keys, key)
		}
		if err == nil {
			certs = slices.Concat(certs, []*x509.Certificate{first}, others)
		} else if !errContains(err, "certificate missing") {
			return nil, nil, err
		}
	}
	if len(certs) == 0 {
		return nil, nil, errNoCertificate
	}
	locked := 0
	for _, bag := range bags {
		key, err := decodeKeyBag(bag, ofKey, certs[0].Raw)
		if err == errPassword && ofKey != password {
			key, err = decodeKeyBag(bag, password, certs[0].Raw)
		}
		switch err {
		case nil:
			keys = append(keys, key)
		case errPassword:
			locked++
		default:
			return nil, nil, err
		}
	}
	switch {
	case locked == 0:
		return keys, certs, nil
	case len(keys) == 0:
		return nil, nil, errPassword
	}
	return nil, nil, fmt.Errorf("the password does not open %d of its %d keys: give all keys one password, or remove the others with keytool -delete", locked, locked+len(keys))
}

// decodeKeyBag returns the key in a bag. cert is any certificate.
func decodeKeyBag(bag any, password Password, cert []byte) (any, error) {
	key, _, _, err := pkcs12.DecodeChain(seal(password, part(bag, typed(oidCertBag, marshal(typed(oidCertificate, marshal(cert)))))), string(password))
	if errContains(err, pkcs12.ErrDecryption.Error()) || errContains(err, "decrypted private key") {
		return nil, errPassword
	}
	return key, err
}

// decryptAsPKCS12 decrypts a PKCS #8 key with a cipher of PKCS #12, such as PBE-SHA1-3DES. Older
// versions of Java read no others.
func decryptAsPKCS12(key []byte, password Password, cert []byte) ([]byte, error) {
	switch plain, err := decodeKeyBag(typed(oidEncryptedBag, key), password, cert); err {
	case nil:
		return x509.MarshalPKCS8PrivateKey(plain)
	case errPassword:
		return nil, err
	}
	return nil, errCipher
}

// marshal encodes values whose types asn1 always accepts. A slice becomes a sequence.
func marshal(v any) []byte {
	der, _ := asn1.Marshal(v)
	return der
}

// typed returns the sequence of a type and [0] with der in it.
func typed(oid asn1.ObjectIdentifier, der []byte) any {
	return []any{oid, asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: der}}
}

// part returns a part of a store that is not encrypted as a whole.
func part(bags ...any) any { return typed(oidData, marshal(marshal(bags))) }

// seal returns a store with these parts, and a checksum by PBMAC1 (RFC 9579).
func seal(password Password, parts ...any) []byte {
	content := marshal(parts)
	salt := make([]byte, 16)
	hash := pkix.AlgorithmIdentifier{Algorithm: oidHMACSHA256}
	key, _ := pbkdf2.Key(sha256.New, string(password), salt, 1, sha256.Size)
	mac := hmac.New(sha256.New, key)
	mac.Write(content)
	algorithm := []any{oidPBMAC1, []any{[]any{oidPBKDF2, []any{salt, 1, sha256.Size, hash}}, hash}}
	return marshal([]any{3, typed(oidData, marshal(content)), []any{[]any{algorithm, mac.Sum(nil)}, salt}})
}
