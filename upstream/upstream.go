package upstream

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/upstream/dial"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// Config says how to reach the Kafka cluster.
type Config struct {
	Brokers     []string      // bootstrap addresses, host:port
	ClientID    string        // client.id of Oncegate's own requests
	DialTimeout time.Duration // for one attempt, after its lookup: connecting, TLS and SASL together
	TLS         *certs.Files  // nil for plaintext
	SASL        sasl.Config   // if empty, clients log in to the brokers themselves, through Oncegate
	// RefreshInterval is how often Oncegate asks for the list of brokers and topics, if there
	// is no other reason to ask.
	RefreshInterval time.Duration
	// Idempotence says who checks the sequences of producers.
	Idempotence Idempotence
	// FailAmbiguous makes a batch fail if Oncegate checks sequences and can't tell whether the batch
	// is stored. Otherwise such a batch is written again.
	FailAmbiguous bool
	Log           *zap.Logger // nil for none

	// Network and Jitter are for simulations. Network connects to an address; nil for TCP.
	// Jitter draws a random time from 0 to below its argument; nil for math/rand.
	Network func(ctx context.Context, addr string) (net.Conn, error)
	Jitter  func(time.Duration) time.Duration
}

// Check reads everything that the configuration names, including files, and reports all
// problems. It opens no connection. A Dialer works without it, but then reports such problems
// only when it connects.
func (c *Config) Check() error {
	var errs []error
	if c.TLS != nil {
		errs = append(errs, dial.CheckTLS(c.TLS))
	}
	return errors.Join(append(errs, sasl.Check(&c.SASL)...)...)
}

func (c Config) withDefaults() Config {
	if c.DialTimeout <= 0 {
		c.DialTimeout = 10 * time.Second
	}
	if c.RefreshInterval <= 0 {
		c.RefreshInterval = 30 * time.Second
	}
	if c.Jitter == nil {
		c.Jitter = rand.N[time.Duration]
	}
	if c.Log == nil {
		c.Log = zap.NewNop()
	}
	return c
}

func (c *Config) dial() dial.Config {
	return dial.Config{ClientID: c.ClientID, DialTimeout: c.DialTimeout, TLS: c.TLS, SASL: c.SASL, Network: c.Network, Log: c.Log}
}
