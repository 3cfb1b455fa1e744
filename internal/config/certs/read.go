package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/config/properties"
	"github.com/oncegate/oncegate/internal/config/secrets"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// Password opens a store or a key. It is never printed.
type Password string

func (Password) String() string   { return "[redacted]" }
func (Password) GoString() string { return "[redacted]" }

// Passwords open the files that need one. Files that need none don't use them.
type Passwords struct {
	CA      Password // of the trust store
	Key     Password // of the key, and of its store
	KeyFile string   // a file that holds Key; it is read again when it changes
	Store   Password // of the key's store, if it is not Key
}

// with returns files, and the file of the key's password if there is one.
func (p Passwords) with(files ...string) []string {
	if p.KeyFile != "" {
		return append(files, p.KeyFile)
	}
	return files
}

// ofKey returns the key's password as it is now.
func (p Passwords) ofKey() (Password, error) {
	if p.KeyFile == "" {
		return p.Key, nil
	}
	text, err := secrets.Read(p.KeyFile)
	return Password(text), err
}

// The formats, as messages call them.
const (
	formatPEM    = "PEM"
	formatDER    = "DER"
	formatJKS    = "a JKS store"
	formatPKCS12 = "a PKCS12 store"
)

// file is the content of a file in one of the formats.
type file struct {
	path, format string
	raw          []byte
	blocks       []*pem.Block // of PEM and DER
	locked       int          // see store; entries sets it
}

// open reads a file, and detects its format. For a Kafka properties file, it reads the PEM text in
// the first property of inline that the file has.
func open(path string, inline []string) (f file, err error) {
	f.path = path
	f.raw, err = input.ReadFile(path)
	if err != nil {
		return f, err
	}
	block := derBlock(f.raw)
	switch {
	case bytes.HasPrefix(f.raw, jksMagic):
		f.format = formatJKS
	case bytes.HasPrefix(f.raw, jceksMagic):
		return f, fmt.Errorf("%s is a JCEKS store: %s", path, convertStore)
	case isPKCS12(f.raw):
		f.format = formatPKCS12
	case block != nil:
		f.format, f.blocks = formatDER, []*pem.Block{block}
	default:
		text, err := input.Text(f.raw)
		if err != nil {
			return f, fmt.Errorf("%s holds no readable PEM, and is not DER, JKS or PKCS12: %w", path, err)
		}
		if all, err := properties.Parse(text); err == nil {
			if value := all.Inline(inline...); value != "" {
				text = []byte(strings.ReplaceAll(value, "-----BEGIN", "\n-----BEGIN"))
			}
		}
		f.format, f.blocks = formatPEM, pemBlocks(text)
	}
	return f, nil
}

const convertStore = "convert it with keytool -importkeystore -deststoretype PKCS12"

// A store is the content of a JKS or PKCS12 file. All values are DER.
type store struct {
	trusted [][]byte
	keys    []entry
	locked  int // keys of a JKS store that the password does not open
}

// entry is a key in a store.
type entry struct {
	key   []byte   // PKCS #8
	chain [][]byte // the key's certificate comes first
}

var errPassword = errors.New("the password is wrong")

// explain adds the file and its format to an error. variable is the setting for its password.
func (f *file) explain(err error, what, variable string, tried Password) error {
	doubt := secrets.Doubt(string(tried))
	switch {
	case !errors.Is(err, errPassword):
		return fmt.Errorf("%s is %s that can't be used: %w", f.path, what, err)
	case tried == "":
		return fmt.Errorf("%s is %s, and needs its password: set %s", f.path, what, variable)
	case doubt != "":
		return fmt.Errorf("%s is %s, and its password (%s) does not open it; the password %s", f.path, what, variable, doubt)
	}
	return fmt.Errorf("%s is %s, and its password (%s) does not open it", f.path, what, variable)
}

// lacks returns the error for a file without something.
func (f *file) lacks(what string) error {
	switch {
	case f.format != formatPEM:
		return fmt.Errorf("%s is %s, and holds no %s", f.path, f.format, what)
	case len(f.blocks) > 0 && f.blocks[0].Type == "PKCS7":
		return fmt.Errorf("%s is PKCS #7: convert it with openssl pkcs7 -print_certs", f.path)
	case len(f.blocks) > 0:
		return fmt.Errorf("%s holds no %s in PEM form, but a %s", f.path, what, f.blocks[0].Type)
	}
	return fmt.Errorf("%s holds no %s in PEM form, and is not DER, JKS or PKCS12", f.path, what)
}

// addTrusted reads the trusted certificates of either servers or clients. It adds them to pool, and returns
// pool. Errors name the settings prefix_FILE and prefix_PASSWORD. inline is as in open.
func addTrusted(pool *x509.CertPool, purpose asn1.ObjectIdentifier, prefix, path string, p Passwords, inline []string) (_ *x509.CertPool, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s_FILE: %w", prefix, err)
		}
	}()
	var f file
	if isFolder(path) {
		f, err = openFolder(path)
	} else {
		f, err = open(path, inline)
	}
	if err != nil {
		return nil, err
	}
	s := store{trusted: trustedFor(purpose, f.blocks)}
	switch f.format {
	case formatJKS:
		s.trusted, err = trustedInJKS(f.raw, p.CA)
	case formatPKCS12:
		// The store may also hold the private key. Which certificates are trusted is known only after
		// that key is decrypted.
		ofKey, _ := p.ofKey() // an error is reported when the key is needed
		s, err = readPKCS12(f.raw, p.CA, cmp.Or(ofKey, p.CA))
	}
	if err != nil {
		return nil, f.explain(err, f.format, prefix+"_PASSWORD", p.CA)
	}
	empty := true
	for _, der := range s.trusted {
		// Bundles of many CAs have some that crypto/x509 does not accept.
		if c, err := x509.ParseCertificate(der); err == nil {
			pool.AddCert(c)
			empty = false
		}
	}
	if empty && s.trusted == nil && certificates(f.blocks) != nil {
		return nil, fmt.Errorf("%s has only certificates whose trust settings forbid this use: see openssl x509 -addtrust", path)
	}
	if empty {
		return nil, f.lacks("certificate")
	}
	return pool, nil
}

// loggedPairs reads a certificate with its chain, and its key. Both may be in the same file. A store may
// have several pairs. As in Java, each handshake then takes one that suits the peer. Those that are
// valid now come first. Errors name the settings prefix_CERT_FILE, prefix_KEY_FILE and prefix_KEY_PASSWORD.
// It warns of keys that it skips.
func loggedPairs(prefix, cert, key string, p Passwords, log *zap.Logger) (pairs []tls.Certificate, err error) {
	if cert == "" || key == "" {
		err = errors.New("one is set without the other")
	} else {
		pairs, err = readPairs(cert, key, p, prefix+"_KEY_PASSWORD", log)
	}
	if err != nil {
		return nil, fmt.Errorf("%s_CERT_FILE, %[1]s_KEY_FILE: %w", prefix, err)
	}
	return pairs, nil
}

// meantFor removes the pairs whose certificates are for other purposes, unless that would remove
// all.
func meantFor(purpose x509.ExtKeyUsage, pairs []tls.Certificate) []tls.Certificate {
	isForOthers := func(p tls.Certificate) bool {
		return p.Leaf != nil && len(p.Leaf.ExtKeyUsage) > 0 && !slices.Contains(p.Leaf.ExtKeyUsage, purpose) && !slices.Contains(p.Leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
	}
	if some := slices.DeleteFunc(slices.Clone(pairs), isForOthers); len(some) > 0 {
		return some
	}
	return pairs
}

// ReadPair returns the first of Pairs, for files that no setting names. Errors say that the password
// belongs in variable.
func ReadPair(cert, key string, p Passwords, variable string) (tls.Certificate, error) {
	pairs, err := readPairs(cert, key, p, variable, zap.NewNop())
	if err != nil {
		return tls.Certificate{}, err
	}
	return pairs[0], nil
}

func readPairs(cert, key string, p Passwords, variable string, log *zap.Logger) ([]tls.Certificate, error) {
	ofKey, err := p.ofKey()
	if err != nil {
		return nil, fmt.Errorf("the password can't be read: %w", err)
	}
	p.Key = ofKey
	certFile, err := open(cert, properties.InlineChain)
	if err != nil {
		return nil, err
	}
	chains, err := certFile.entries(p, variable)
	if err != nil {
		return nil, err
	}
	keyFile, keys := certFile, chains
	if key != cert || certFile.format == formatPEM {
		keyFile, err = open(key, properties.InlineKey)
		if err != nil {
			return nil, err
		}
		keys, err = keyFile.entries(p, variable)
		if err != nil {
			return nil, err
		}
	}
	if len(chains[0].chain) == 0 {
		return nil, certFile.lacks("certificate")
	}
	if keys[0].key == nil {
		block, password := privateKey(keyFile.blocks), cmp.Or(p.Key, p.Store)
		if block == nil {
			return nil, keyFile.lacks("private key")
		}
		block, err = decrypted(block, password, chains[0].chain[0])
		if err != nil {
			return nil, keyFile.explain(err, "an encrypted "+keyFile.format+" key", variable, password)
		}
		keys = []entry{{key: block.Bytes}}
	}
	pairs, err := matching(chains, keys)
	if err == nil && certFile.locked > 0 {
		notice.IDsNotOpened.Log(log,
			zap.String("file", cert), zap.Int("keys", certFile.locked))
	}
	return pairs, err
}

// matching returns each chain that has its key among keys.
func matching(chains, keys []entry) (_ []tls.Certificate, err error) {
	var valid, others []tls.Certificate
	for _, c := range chains {
		var pair tls.Certificate
		found := slices.ContainsFunc(keys, func(k entry) bool {
			pair, err = pairOf(c.chain, k.key)
			if err != nil && c.key == nil { // a file may begin with the CAs
				reversed := slices.Clone(c.chain)
				slices.Reverse(reversed)
				pair, err = pairOf(reversed, k.key)
			}
			return err == nil
		})
		now := time.Now()
		switch {
		case !found:
		case pair.Leaf != nil && (now.Before(pair.Leaf.NotBefore) || now.After(pair.Leaf.NotAfter)):
			others = append(others, pair)
		default:
			valid = append(valid, pair)
		}
	}
	if len(valid)+len(others) == 0 {
		return nil, err
	}
	return append(valid, others...), nil
}

func pairOf(chain [][]byte, key []byte) (tls.Certificate, error) {
	var text []byte
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: certificateType, Bytes: der})...)
	}
	return tls.X509KeyPair(text, pem.EncodeToMemory(&pem.Block{Type: keyType, Bytes: key}))
}

// entries returns the keys of a store with their chains. For other files, it returns one entry with
// the certificates and no key.
func (f *file) entries(p Passwords, variable string) (_ []entry, err error) {
	var s store
	switch f.format {
	case formatJKS:
		s, err = keysInJKS(f.raw, p)
	case formatPKCS12:
		s, err = readPKCS12(f.raw, cmp.Or(p.Store, p.Key), cmp.Or(p.Key, p.Store))
		if errors.Is(err, errPassword) && p.Store != "" && p.Key != "" {
			s, err = readPKCS12(f.raw, p.Key, p.Key)
		}
	default:
		return []entry{{chain: certificates(f.blocks)}}, nil
	}
	if err != nil {
		return nil, f.explain(err, f.format, variable, cmp.Or(p.Key, p.Store))
	}
	if s.keys == nil {
		return nil, fmt.Errorf("%w: %w", f.lacks("private key"), errTrustStore)
	}
	f.locked = s.locked
	return s.keys, nil
}

var errTrustStore = errors.New("it is a trust store")

// IsTrustStore reports whether a file is a store that opens, and has no key.
func IsTrustStore(path string, p Passwords) bool {
	f, err := open(path, nil)
	if err == nil {
		_, err = f.entries(p, "")
	}
	return errors.Is(err, errTrustStore)
}

// HoldsPair reports whether a file is meant to hold both a certificate and its key: it is a
// store, or PEM with both.
func HoldsPair(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > 1<<20 {
		return false
	}
	f, _ := open(path, nil)
	return f.format == formatJKS || f.format == formatPKCS12 || bytes.HasPrefix(f.raw, jceksMagic) ||
		privateKey(f.blocks) != nil && len(certificates(f.blocks)) > 0
}
