package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/youmark/pkcs8"
)

const (
	certificateType  = "CERTIFICATE"
	keyType          = "PRIVATE KEY"
	encryptedKeyType = "ENCRYPTED PRIVATE KEY"
)

var (
	pemBlock     = regexp.MustCompile(`(?m)^[ \t"']*-----BEGIN ([A-Z0-9 ]+)-----((?:[^-]|-[^-])*)-----END [A-Z0-9 ]+-----`)
	joinedBlocks = regexp.MustCompile(`----- *-----BEGIN`)
	pemHeader    = regexp.MustCompile(`Proc-Type: *4,ENCRYPTED|DEK-Info: *((?:DES[A-Z0-9-]*,[0-9A-Fa-f]{16})|(?:[A-Z0-9-]+,[0-9A-Fa-f]{32}))`)
)

// pemBlocks returns the blocks of a PEM text. Unlike encoding/pem, it accepts lines that are
// indented or joined, as in YAML and in Kafka's properties. Like encoding/pem, it skips blocks that
// are damaged or commented out.
func pemBlocks(text []byte) (blocks []*pem.Block) {
	lines := joinedBlocks.ReplaceAllString(strings.ReplaceAll(string(text), `\n`, "\n"), "-----\n-----BEGIN")
	for _, m := range pemBlock.FindAllStringSubmatch(lines, -1) {
		block := &pem.Block{Type: m[1]}
		for _, header := range pemHeader.FindAllStringSubmatch(m[2], -1) {
			block.Headers = map[string]string{"DEK-Info": header[1]} // it comes last
		}
		var err error
		block.Bytes, err = base64.StdEncoding.DecodeString(strings.Join(strings.Fields(pemHeader.ReplaceAllString(m[2], "")), ""))
		if err == nil {
			blocks = append(blocks, block)
		}
	}
	return blocks
}

// encryptedKey is EncryptedPrivateKeyInfo of RFC 5958.
type encryptedKey struct {
	Algorithm pkix.AlgorithmIdentifier
	Data      []byte
}

// derBlock returns nil unless raw is a certificate or a key in DER.
func derBlock(raw []byte) *pem.Block {
	if _, err := x509.ParseCertificate(raw); err == nil {
		return &pem.Block{Type: certificateType, Bytes: raw}
	}
	if _, err := asn1.Unmarshal(raw, new(encryptedKey)); err == nil {
		return &pem.Block{Type: encryptedKeyType, Bytes: raw}
	}
	if isKey(raw) {
		return &pem.Block{Type: keyType, Bytes: raw}
	}
	return nil
}

func isKey(der []byte) bool {
	_, pkcs8Err := x509.ParsePKCS8PrivateKey(der)
	_, rsaErr := x509.ParsePKCS1PrivateKey(der)
	_, ecErr := x509.ParseECPrivateKey(der)
	return pkcs8Err == nil || rsaErr == nil || ecErr == nil
}

func certificates(blocks []*pem.Block) (all [][]byte) { return trustedFor(nil, blocks) }

// The purposes in OpenSSL's trust settings.
var (
	forServers = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	forClients = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
	forAll     = asn1.ObjectIdentifier{2, 5, 29, 37, 0}
)

// trustedFor returns the certificates, except those whose trust settings forbid purpose. With a nil
// purpose, it returns all.
func trustedFor(purpose asn1.ObjectIdentifier, blocks []*pem.Block) (all [][]byte) {
	for _, b := range blocks {
		switch b.Type {
		case certificateType:
			all = append(all, b.Bytes)
		case "TRUSTED CERTIFICATE": // the settings follow the certificate
			var cert asn1.RawValue
			if settings, err := asn1.Unmarshal(b.Bytes, &cert); err == nil && (purpose == nil || allows(settings, purpose)) {
				all = append(all, cert.FullBytes)
			}
		}
	}
	return all
}

// allows reads trust settings as OpenSSL does. A rejection wins. If some purposes are trusted, no
// others are. Bundles of Linux distributions mark distrusted CAs in this way.
func allows(settings []byte, purpose asn1.ObjectIdentifier) bool {
	var s struct {
		Trust  []asn1.ObjectIdentifier `asn1:"optional"`
		Reject []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
	}
	if _, err := asn1.Unmarshal(settings, &s); err != nil {
		return len(settings) == 0
	}
	names := func(one asn1.ObjectIdentifier) bool { return one.Equal(purpose) || one.Equal(forAll) }
	return !slices.ContainsFunc(s.Reject, names) && (s.Trust == nil || slices.ContainsFunc(s.Trust, names))
}

// privateKey returns the first key, or nil.
func privateKey(blocks []*pem.Block) *pem.Block {
	for _, b := range blocks {
		if strings.HasSuffix(b.Type, keyType) {
			return b
		}
	}
	return nil
}

var errCipher = errors.New("it is damaged, or its cipher is not supported: convert it with openssl pkcs8 -topk8 -v2 aes-256-cbc")

// decrypted returns a key without its encryption. cert is the key's certificate.
func decrypted(key *pem.Block, password Password, cert []byte) (_ *pem.Block, err error) {
	var der []byte
	switch {
	case key.Type != encryptedKeyType && key.Headers == nil:
		return key, nil
	case password == "":
		err = errPassword
	case key.Type == encryptedKeyType:
		der, err = decryptPKCS8(key.Bytes, password, cert)
	default:
		//lint:ignore SA1019 The format is weak, but OpenSSL writes it. The file is the user's own.
		der, err = x509.DecryptPEMBlock(key, []byte(password))
		if errors.Is(err, x509.IncorrectPasswordError) || err == nil && !isKey(der) {
			err = errPassword
		} else if err != nil {
			err = errCipher
		}
	}
	return &pem.Block{Type: keyType, Bytes: der}, err
}

func decryptPKCS8(der []byte, password Password, cert []byte) (_ []byte, err error) {
	defer func() {
		if recover() != nil { // pkcs8 does not check the lengths that it gives to the cipher
			err = errCipher
		}
	}()
	if roundsIn(der, 0) > maxRounds {
		return nil, errRounds
	}
	key, _, err := pkcs8.ParsePrivateKey(der, []byte(password))
	switch {
	case err == nil:
		return x509.MarshalPKCS8PrivateKey(key)
	case strings.Contains(err.Error(), "incorrect password"):
		return nil, errPassword
	}
	return decryptAsPKCS12(der, password, cert)
}
