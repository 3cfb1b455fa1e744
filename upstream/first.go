package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream/internal/dial"
)

// nextAddress is how long an address may take before the next one is tried at the same time. A
// broker that hangs still accepts connections.
const nextAddress = 500 * time.Millisecond

// First connects to one of the addresses. It starts with number from and tries the next one
// when the one before fails or is slow. It returns the first connection, and the index of its
// address.
func First(ctx context.Context, all []string, from int, reach func(context.Context, string) (net.Conn, error)) (net.Conn, int, error) {
	conn, n, errs := first(ctx, all, from, reach, func(late net.Conn) { late.Close() })
	return conn, n, errors.Join(errs...)
}

// first is First for any result. discard gets the results that come too late. If all addresses
// fail, it returns their errors, in the order of the addresses.
func first[T any](ctx context.Context, all []string, from int, try func(context.Context, string) (T, error), discard func(T)) (value T, n int, errs []error) {
	if len(all) == 0 {
		return value, 0, []error{errors.New("no address of a broker is known")}
	}
	type result struct {
		value T
		err   error
		n     int
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan result, len(all))
	begun, ended := 0, 0
	begin := func() {
		n := (from + begun) % len(all)
		begun++
		go func() {
			value, err := try(ctx, all[n])
			results <- result{value, err, n}
		}()
	}
	defer func() {
		cancel()
		for ; ended < begun; ended++ {
			if late := <-results; late.err == nil {
				discard(late.value)
			}
		}
	}()
	errs = make([]error, len(all))
	for begin(); ; {
		timer := time.NewTimer(nextAddress)
		select {
		case r := <-results:
			timer.Stop()
			ended++
			if r.err == nil {
				return r.value, r.n, nil
			}
			errs[r.n] = r.err
			if begun < len(all) {
				begin()
			} else if ended == begun {
				return value, 0, errs
			}
		case <-timer.C:
			if begun < len(all) {
				begin()
			}
		}
	}
}

// dialOurs connects to a broker of the cluster that c asks.
func (c *Cluster) dialOurs(ctx context.Context, addr string) (net.Conn, error) {
	wanted := c.wanted()
	conn, err := c.dialer.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	id, err := c.dialer.ClusterID(ctx, conn)
	if err == nil && wanted != "" && id != wanted {
		err = otherCluster(addr, id, wanted)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// ErrOtherCluster means that an address leads to another cluster than expected.
var ErrOtherCluster = errors.New("wrong Kafka cluster")

func otherCluster(addr, id, wanted string) error {
	return fmt.Errorf("%w: %s leads to cluster %s, but clients use cluster %s", ErrOtherCluster, addr, id, wanted)
}

// askAny asks all brokers, and returns the first answer. It is for rare questions, and opens a
// connection for each: an older broker closes it if it doesn't know the request's version.
func (c *Cluster) askAny(req kmsg.Request) (kmsg.Response, error) {
	if c.Guarded() {
		return nil, errGuarded
	}
	ctx, cancel := context.WithTimeout(c.life, c.cfg.DialTimeout)
	defer cancel()
	all := c.addresses()
	answers := make(chan kmsg.Response, len(all))
	conn, _, err := First(ctx, all, 0, func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := c.dialOurs(ctx, addr)
		if err != nil {
			return nil, err
		}
		answer, err := dial.RoundTrip(ctx, conn, c.cfg.ClientID, req)
		if err != nil {
			conn.Close()
			return nil, err
		}
		answers <- answer
		return conn, nil
	})
	if err != nil {
		return nil, err
	}
	conn.Close()
	return <-answers, nil
}
