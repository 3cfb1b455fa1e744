package upstream

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// If the brokers ask for SASL and Oncegate has no credentials, clients log in to the brokers
// through it. Oncegate can then only ask whether the brokers are there. It learns their
// addresses from the answers to clients.

// errGuarded is the error of every other question then.
var errGuarded = errors.New("the brokers ask for SASL, and UPSTREAM_SASL_MECHANISM is not set")

// Guarded reports whether the brokers ask for SASL, and Oncegate has no credentials for them.
// Err then only tells whether one of them can be reached.
func (c *Cluster) Guarded() bool { return c.guarded.Load() }

// Observe learns the brokers from an answer to a client, if Oncegate can't ask for them
// itself.
func (c *Cluster) Observe(brokers []Broker) {
	if !c.Guarded() || len(brokers) == 0 {
		return
	}
	brokers = slices.Clone(brokers)
	if c.take(brokers) {
		c.cfg.Log.Info("learnt the brokers from an answer to a client", zap.Any("brokers", brokers))
	}
}

// becomeGuarded checks whether learn failed because the brokers ask for SASL.
func (c *Cluster) becomeGuarded() bool {
	if c.cfg.SASL.Mechanism != "" {
		return false
	}
	offered := c.offeredMechanisms()
	if offered == nil {
		return false
	}
	c.guarded.Store(true)
	c.cfg.Log.Info("the brokers ask for SASL, and UPSTREAM_SASL_MECHANISM is not set: clients log in to the brokers themselves, so Oncegate can't repair broken connections",
		zap.String("offered", strings.Join(offered, ", ")))
	if c.onChange != nil {
		c.onChange(nil)
	}
	return true
}

// offeredMechanisms asks the brokers at the bootstrap addresses for their SASL mechanisms. It
// returns nil if none of them asks for SASL.
func (c *Cluster) offeredMechanisms() (offered []string) {
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, addr := range c.cfg.Brokers {
		asking.Go(func() {
			if m := c.dialer.Mechanisms(c.life, addr); m != nil {
				mu.Lock()
				defer mu.Unlock()
				offered = m
			}
		})
	}
	asking.Wait()
	return offered
}

// Mechanisms asks the broker at addr for its SASL mechanisms. It returns nil if the broker asks
// for no SASL, or can't be reached.
func (d *Dialer) Mechanisms(ctx context.Context, addr string) []string {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.DialTimeout)
	defer cancel()
	conn, err := d.connect(ctx, addr)
	if err != nil {
		return nil
	}
	defer conn.Close()
	req := kmsg.NewPtrSASLHandshakeRequest()
	// Most brokers offer this mechanism. With another one, a broker would count a failed
	// authentication.
	req.Version, req.Mechanism = 1, string(Plain)
	resp, err := roundTrip(ctx, conn, d.cfg.ClientID, req)
	if err != nil {
		return nil
	}
	r := resp.(*kmsg.SASLHandshakeResponse)
	if len(r.SupportedMechanisms) == 0 && r.ErrorCode == 0 {
		return []string{req.Mechanism}
	}
	// A listener without SASL answers ILLEGAL_SASL_STATE and names no mechanisms.
	return r.SupportedMechanisms
}

// knock checks whether any broker can be reached. If none can, the next attempt finds out
// again whether the brokers ask for SASL.
func (c *Cluster) knock() error {
	var errs []error
	for _, addr := range c.addresses() {
		err := c.probe(addr)
		if c.life.Err() == nil {
			c.reach.probed(addr, err)
		}
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	c.guarded.Store(false)
	return errors.Join(errs...)
}
