package cli

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/credentials"
)

// fileFaults reads the files that the proxy reads when it starts, with the proxy's own code. It
// returns the errors that would stop the proxy, and passes the others to warn. It sends and writes
// nothing.
func fileFaults(cfg *config.Config, warn func(string)) (faults config.Faults) {
	log, up := zap.NewNop(), setup.Upstream(cfg, zap.NewNop())
	_, listenErr := clientNetwork(cfg, log)
	all := []error{up.Check(), listenErr}
	if cas := cfg.TokenCAs(log); cas != nil {
		_, err := cas.Config("")
		all = append(all, err)
	}
	if cfg.ListenSASLFile != "" {
		file, err := credentials.Open("LISTEN_SASL_FILE", string(cfg.ListenSASLFile), log)
		all = append(all, err)
		if err == nil {
			for _, doubt := range file.Users().Doubts() {
				warn("LISTEN_SASL_FILE, " + doubt)
			}
		}
	}
	if usesStore(cfg) {
		_, err := storeConfig(cfg, log)
		all = append(all, err)
	}
	registry, err := setup.RegistryForRules(cfg, log, warn)
	if registry != nil {
		registry.Close()
	}
	if err := errors.Join(append(all, err)...); err != nil {
		for line := range strings.Lines(err.Error()) {
			faults = append(faults, strings.TrimSpace(line))
		}
	}
	return faults
}

// checkCertificate returns an error if the certificate for clients is not valid now. That does not
// stop the proxy, because the file may be renewed. A certificate for another host only causes a
// call of warn, because clients may be set up not to check the name.
func checkCertificate(cfg *config.Config, warn func(string)) error {
	server := cfg.ListenCerts()
	if server == nil {
		return nil
	}
	pairs, err := server.Pairs()
	if err != nil || pairs[0].Leaf == nil { // clientNetwork reports the error
		return nil
	}
	host, _, _ := net.SplitHostPort(string(cfg.ListenAddress))
	host = cmp.Or(cfg.AdvertisedHost, host)
	fits := slices.IndexFunc(pairs, func(p tls.Certificate) bool { return p.Leaf.VerifyHostname(host) == nil })
	pair := pairs[max(fits, 0)]
	if fits < 0 {
		warn(fmt.Sprintf("the certificate in LISTEN_TLS_CERT_FILE is not for %s, so clients that check its name can't connect: set ADVERTISED_HOST to a name that it has, or issue one with this name", host))
	}
	now := time.Now()
	switch {
	case now.After(pair.Leaf.NotAfter):
		return fmt.Errorf("the certificate in LISTEN_TLS_CERT_FILE has expired (%s), so clients refuse it: renew it", pair.Leaf.NotAfter.Format(time.RFC3339))
	case now.Before(pair.Leaf.NotBefore):
		return fmt.Errorf("the certificate in LISTEN_TLS_CERT_FILE is not valid before %s, so clients refuse it: check the clocks", pair.Leaf.NotBefore.Format(time.RFC3339))
	}
	return nil
}
