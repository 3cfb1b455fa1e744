package upstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/upstream/internal/dial"
)

// reach remembers which addresses can't be reached and why, so that each change is logged only
// once.
type reach struct {
	log *zap.Logger

	mu      sync.Mutex
	failing map[string]failure
}

type failure struct {
	reason string
	// later is set if connecting worked, but a later step failed.
	later bool
}

func newReach(log *zap.Logger) *reach { return &reach{log: log, failing: make(map[string]failure)} }

// connected records whether connecting to addr succeeded, including TLS.
func (r *reach) connected(addr string, err error) {
	r.mu.Lock()
	before, failed := r.failing[addr]
	r.mu.Unlock()
	if err != nil || failed && !before.later {
		r.note(addr, err, false)
	}
}

// probed records whether the broker at addr answers requests.
func (r *reach) probed(addr string, err error) { r.note(addr, err, isAfterConnecting(err)) }

// isAfterConnecting reports whether a dial has failed at a step behind TLS.
func isAfterConnecting(err error) bool {
	var e *DialError
	return errors.As(err, &e) && (e.Step == StepSASL || e.Step == StepRequest)
}

func (r *reach) note(addr string, err error, later bool) {
	r.mu.Lock()
	before, failed := r.failing[addr]
	if err == nil {
		delete(r.failing, addr)
	} else {
		r.failing[addr] = failure{err.Error(), later}
	}
	r.mu.Unlock()
	switch {
	case err == nil && failed:
		r.log.Info("a broker can be reached again", zap.String("address", addr))
	case err != nil && before.reason != err.Error():
		r.log.Warn("a broker can't be reached", zap.String("address", addr), zap.Error(err))
	}
}

// answered records that a broker has returned the list of brokers. So the failures after
// connecting are over.
func (r *reach) answered() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.failing, func(_ string, f failure) bool { return f.later })
}

// Reached records that a client was connected to the broker at addr. It may take long until
// Oncegate's own connections lead there again.
func (c *Cluster) Reached(addr string) { c.reach.connected(addr, nil) }

// Failing returns why addresses can't be reached, by address.
func (c *Cluster) Failing() map[string]string {
	c.reach.mu.Lock()
	defer c.reach.mu.Unlock()
	reasons := make(map[string]string, len(c.reach.failing))
	for addr, f := range c.reach.failing {
		reasons[addr] = f.reason
	}
	return reasons
}

// keep forgets every address but these.
func (r *reach) keep(addrs []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for addr := range r.failing {
		if !slices.Contains(addrs, addr) {
			delete(r.failing, addr)
		}
	}
}

// noAnswer is the error of a question that no broker has answered.
type noAnswer struct{ error }

func (e noAnswer) Unwrap() []error { return []error{e.error, sarama.ErrOutOfBrokers} }

// unanswered records why each address has failed, and returns one error for all.
func (c *Cluster) unanswered(ctx context.Context, errs []error) error {
	if c.life.Err() != nil {
		return errClosed
	}
	reached := false
	for _, err := range errs {
		var failed *DialError
		if !errors.As(err, &failed) {
			reached = reached || !errors.Is(err, ErrOtherCluster)
		} else if ctx.Err() == nil {
			c.reach.probed(failed.Addr, err)
		}
	}
	err := errors.Join(errs...)
	if reached {
		err = fmt.Errorf("%w: %w", errReachable, err)
	}
	return noAnswer{err}
}

var errReachable = errors.New("the bootstrap addresses answer, but no broker returned the cluster's metadata")

// probe asks the broker at addr for its api versions, which every broker tells without a
// login. It returns why that fails.
func (c *Cluster) probe(addr string) error {
	ctx, cancel := context.WithTimeout(c.life, c.cfg.DialTimeout)
	defer cancel()
	conn, err := c.dialer.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err = dial.RoundTrip(ctx, conn, c.cfg.ClientID, kmsg.NewPtrApiVersionsRequest()); err != nil {
		return c.dialer.direct.ExplainRequest(addr, err)
	}
	return nil
}
