package upstream

import (
	"context"
	"errors"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/upstream/dial"
)

// If the brokers ask for SASL and Oncegate has no credentials, clients log in to the brokers
// through it. Oncegate can then only ask whether the brokers are there. It learns their
// addresses from the responses to clients.

// errGuarded is the error of all other requests that Oncegate would send in that case.
var errGuarded = errors.New("the brokers ask for SASL, and UPSTREAM_SASL_MECHANISM is not set")

// LacksLogin reports whether the brokers ask for SASL, and Oncegate has no credentials for them.
// Err then only tells whether one of them can be reached.
func (c *Cluster) LacksLogin() bool { return c.guarded.Load() }

// Observe learns the brokers from a response to a client, if Oncegate can't ask for them
// itself.
func (c *Cluster) Observe(brokers []Broker) {
	if !c.LacksLogin() || len(brokers) == 0 {
		return
	}
	brokers = slices.Clone(brokers)
	if c.setBrokers(brokers) {
		c.cfg.Log.Info("learnt the brokers from a response to a client", zap.Any("brokers", brokers))
	}
}

// becomeGuarded checks whether a refresh has failed because the brokers ask for SASL. If so, it makes
// LacksLogin true, and reports true.
func (c *Cluster) becomeLacksLogin() bool {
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

// offeredMechanisms asks the brokers for their SASL mechanisms. It
// returns nil if none of them asks for SASL.
func (c *Cluster) offeredMechanisms() (offered []string) {
	ask := func(ctx context.Context, addr string) ([]string, error) {
		if offered := c.dialer.Mechanisms(ctx, addr); offered != nil {
			return offered, nil
		}
		return nil, errors.ErrUnsupported
	}
	offered, _, _ = dial.First(c.life, c.addresses(), 0, ask, func([]string) {})
	return offered
}

// probeAny checks whether any broker can be reached. If none can, the next attempt finds out
// again whether the brokers ask for SASL.
func (c *Cluster) probeAny() error {
	probe := func(ctx context.Context, addr string) (none struct{}, err error) {
		err = c.probe(ctx, addr)
		if ctx.Err() == nil {
			c.reach.Probed(addr, err)
		}
		return none, err
	}
	_, _, errs := dial.First(c.life, c.addresses(), 0, probe, func(struct{}) {})
	if errs == nil {
		return nil
	}
	c.guarded.Store(false)
	return errors.Join(errs...)
}
