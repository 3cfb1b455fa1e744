package auditing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/upstream"
)

// This file connects oncegate audit to the brokers, with the proxy's settings and its dialer.

// readConnection reads the settings for connections to brokers. Errors in other settings are
// ignored.
func (f *auditFlags) readConnection(stderr io.Writer) error {
	cfg, warnings, err := config.Load(f.cluster.Override(f.env).Only(isForConnections))
	for _, w := range warnings {
		fmt.Fprintln(stderr, "oncegate audit:", w)
	}
	f.up = setup.Upstream(&cfg, zap.NewNop())
	var faults config.Faults
	if errors.As(err, &faults) {
		for i, fault := range faults {
			if strings.HasPrefix(fault, "UPSTREAM_BROKERS is not set") {
				faults[i] = "--brokers is missing: the cluster's bootstrap addresses, host:port"
			}
		}
		err = errors.New(strings.Join(faults, "\n"))
	} else {
		err = f.up.Check()
	}
	if f.namesOtherBrokers() {
		f.unusable = err
		return nil
	}
	return err
}

// namesOtherBrokers reports whether --brokers names other addresses than the environment does, and
// no flag asks for TLS or a login. The environment's settings may then belong to another listener.
func (f *auditFlags) namesOtherBrokers() bool {
	named, protocol, err := input.Brokers(f.cluster.Brokers)
	if err != nil || f.cluster.BrokersBy != "brokers" || f.cluster.Properties != "" || protocol != "" && protocol != "PLAINTEXT" {
		return false
	}
	own, _, _ := config.Load(f.env.Only(isForConnections))
	return !slices.ContainsFunc(named, func(addr string) bool { return slices.Contains(own.UpstreamBrokers, addr) })
}

// isForConnections reports whether a variable says how to reach the brokers.
func isForConnections(name string) bool {
	switch name {
	case "AWS_REGION", "HOME":
		return true
	case "UPSTREAM_GIVE_UP", "UPSTREAM_REFRESH", "UPSTREAM_IDEMPOTENCE", "UPSTREAM_AMBIGUOUS":
		return false
	default:
		return strings.HasPrefix(name, "UPSTREAM_")
	}
}

// auditClient returns a client that has reached a broker. If the settings for TLS and the login may
// belong to other brokers, it first tries without them. So no secret is sent to an open listener.
func auditClient(ctx context.Context, f *auditFlags, stderr io.Writer) (client *kgo.Client, err error) {
	open := (f.unusable != nil || f.isSecured()) && f.namesOtherBrokers() && isOpen(ctx, withoutSecurity(f.up))
	err = f.unusable
	if err == nil && !open {
		client, err = connect(ctx, f.up)
		if err == nil {
			return client, nil
		}
	}
	switch {
	case f.readsThroughOncegate(ctx):
		fmt.Fprintln(stderr, "oncegate audit: an Oncegate listens there, so the settings for TLS and the login to Kafka are not used")
	case open:
		fmt.Fprintln(stderr, "oncegate audit: --brokers names an open listener, so the environment's settings for TLS and the login are not used; to insist on them, write --bootstrap-server")
	default:
		return nil, err
	}
	return connect(ctx, withoutSecurity(f.up))
}

func (f *auditFlags) isSecured() bool { return f.up.TLS != nil || f.up.SASL.Mechanism != "" }

// isOpen reports whether one of the brokers needs no login. It sends a request that a broker with
// SASL would only answer after a login.
func isOpen(ctx context.Context, plain upstream.Config) bool {
	plain.ClientID, plain.Idempotence = auditClientID, upstream.ByBrokers
	dialer := upstream.NewDialer(plain)
	return slices.ContainsFunc(plain.Brokers, func(addr string) bool {
		conn, err := dialer.Dial(ctx, addr)
		if err == nil {
			defer conn.Close()
			_, err = dialer.ClusterID(ctx, conn)
		}
		return err == nil
	})
}

const auditClientID = "oncegate-audit"

// readsThroughOncegate reports whether --brokers names an Oncegate, while the environment holds
// that Oncegate's own settings for Kafka. This happens when the audit runs in Oncegate's container.
func (f *auditFlags) readsThroughOncegate(ctx context.Context) bool {
	if f.cluster.Brokers == "" || f.cluster.Properties != "" || !f.isSecured() {
		return false
	}
	plain := withoutSecurity(f.up)
	plain.ClientID = wire.Checker
	_, err := upstream.NewDialer(plain).Greet(ctx, plain.Brokers[0])
	return errors.Is(err, upstream.ErrOncegate)
}

func withoutSecurity(up upstream.Config) upstream.Config {
	up.TLS, up.SASL = nil, upstream.SASL{}
	return up
}

// connect returns a client whose connections are opened by the proxy's dialer.
func connect(ctx context.Context, up upstream.Config) (*kgo.Client, error) {
	up.ClientID, up.Idempotence = auditClientID, upstream.ByBrokers // nothing is written
	dialer := upstream.NewDialer(up)
	client, err := audit.NewClient(up.Brokers, up.ClientID, dialer.Dial)
	if err != nil {
		return nil, err
	}
	if err := client.Ping(ctx); err != nil {
		if err := whyUnusable(ctx, dialer, up.Brokers, err); err != nil {
			client.Close()
			return nil, err
		}
	}
	return client, nil
}

// whyUnusable returns an error that explains why no broker has answered, and what to do. It returns
// nil if it finds nothing wrong, because the next request may succeed.
func whyUnusable(ctx context.Context, dialer *upstream.Dialer, brokers []string, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	var failed *upstream.DialError
	if !errors.As(err, &failed) {
		last := brokers[len(brokers)-1] // the error is that of the last address
		_, err = dialer.Greet(ctx, last)
		if err == nil && !dialer.Authenticates() {
			offered := dialer.Mechanisms(ctx, last)
			if len(offered) > 0 {
				return fmt.Errorf("Kafka asks for a login (%s): add --command-config with your client.properties, or set UPSTREAM_SASL_MECHANISM", strings.Join(offered, ", "))
			}
		}
		if !errors.As(err, &failed) {
			return err
		}
	}
	if failed.Step == upstream.StepResolve || failed.Step == upstream.StepConnect {
		return fmt.Errorf("none of %s can be reached: %w", strings.Join(brokers, ", "), failed)
	}
	if strings.Contains(failed.Advice, "UPSTREAM_TLS=on") { // whoever runs a tool has a client.properties, rather than the proxy's settings
		advised := *failed
		advised.Advice = "the port seems to need TLS: add --command-config with your client.properties, or set UPSTREAM_TLS=on"
		return &advised
	}
	return failed
}
