package dial

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrHangsUp means that an address accepts connections, and closes them without an answer. A TCP proxy does that while
// its broker is down. Its text follows that of the step that has failed.
var ErrHangsUp = errors.New("behind a proxy, the broker may be down")

// Knock opens a connection that ends when the broker at addr does. It never logs in. It fails only if TCP can't connect, or
// with ErrHangsUp. So a wrong password, an untrusted certificate or a slow broker is no error.
func (d *Dialer) Knock(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := d.knockOnce(ctx, addr)
	if errors.Is(err, ErrHangsUp) { // one connection may break while the broker is well
		return d.knockOnce(ctx, addr)
	}
	return conn, err
}

func (d *Dialer) knockOnce(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := d.greet(ctx, addr)
	failed, _ := errors.AsType[*Error](err)
	if failed == nil || failed.Step != StepTLS && failed.Step != StepRequest || errors.Is(err, ErrHangsUp) {
		return conn, err
	}
	// Something is there, but Oncegate can't talk to it. A bare connection still shows when it ends.
	ctx, cancel := context.WithTimeout(ctx, d.cfg.DialTimeout)
	defer cancel()
	return d.ConnectTCP(ctx, addr)
}

// greet returns a connection on which the broker has answered ApiVersions. That an address accepts proves nothing behind a
// proxy. And some proxies, such as an ingress that routes by TLS names, connect to the broker only after the first bytes.
func (d *Dialer) greet(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.DialTimeout)
	defer cancel()
	conn, err := d.Connect(ctx, addr)
	if failed, ok := errors.AsType[*Error](err); ok && failed.Step == StepTLS && Closed(err) {
		return nil, fmt.Errorf("%w; %w", err, ErrHangsUp)
	}
	if err != nil {
		return nil, err
	}
	_, err = RoundTrip(ctx, conn, d.cfg.ClientID, kmsg.NewPtrApiVersionsRequest())
	if err == nil {
		conn.SetDeadline(time.Time{})
		return conn, nil
	}
	conn.Close()
	if Closed(err) {
		return nil, fmt.Errorf("%w; %w", d.ExplainRequest(addr, err), ErrHangsUp)
	}
	return nil, d.ExplainRequest(addr, err)
}
