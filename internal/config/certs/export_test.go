package certs

import (
	"crypto/tls"
	"crypto/x509"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config/properties"
)

// Pool reads the certificates that a client trusts.
func Pool(prefix, path string, password Password) (*x509.CertPool, error) {
	return addTrusted(x509.NewCertPool(), forServers, prefix, path, Passwords{CA: password}, properties.InlineCA)
}

// Pairs is loggedPairs without a log.
func Pairs(prefix, cert, key string, p Passwords) ([]tls.Certificate, error) {
	return loggedPairs(prefix, cert, key, p, zap.NewNop())
}
