package cli

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/inject"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/report/notice"
)

const injectUsage = `oncegate inject is the admission webhook that puts Oncegate into pods. The Helm
chart runs it; see docs/kubernetes.md.

The variable UPGRADE_ADDRESS may name a second address, at which no connection
is kept.

`

// runInject serves until ctx ends. It returns the exit code: 2 if the flags are
// wrong.
func runInject(ctx context.Context, env config.Environ, args []string, stdout, stderr io.Writer) int {
	c, err := parseInjectFlags(env, args, stdout)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintf(stderr, "oncegate inject: %v\n", err)
		return 2
	}
	c.Log = newLogger(&config.Config{LogLevel: "info", LogFormat: "json"}, stderr)
	defer c.Log.Sync()
	if err := inject.Run(ctx, c); err != nil {
		notice.Stopped.Log(c.Log, zap.Error(err))
		return 1
	}
	return 0
}

func parseInjectFlags(env config.Environ, args []string, stdout io.Writer) (c inject.Config, err error) {
	c.Getenv = env.Get
	set := flag.NewFlagSet("oncegate inject", flag.ContinueOnError)
	set.SetOutput(io.Discard) // errors are returned
	set.StringVar(&c.Listen, "listen", ":8443", "the `address` host:port to serve HTTPS on")
	set.StringVar(&c.Sidecar, "sidecar", "", "the `file` with the sidecar's template, which the chart writes")
	set.StringVar(&c.Certificates, "certificates", "", "the `folder` with tls.crt and tls.key, if something else renews them; otherwise the webhook makes its own")
	set.StringVar(&c.Secret, "secret", "", "the `name` of the Secret to keep certificates in")
	set.StringVar(&c.Webhooks, "webhooks", "", "the `name` of the MutatingWebhookConfiguration that has to trust the certificates")
	set.StringVar(&c.Service, "service", "", "the `name` of the Service that the certificates are for")
	set.DurationVar(&c.Validity, "validity", 90*24*time.Hour, "how long a certificate is valid")
	set.StringVar(&c.Account, "account", "/var/run/secrets/kubernetes.io/serviceaccount", "the `folder` of the service account")
	set.DurationVar(&c.Linger, "linger", 5*time.Second, "how long the webhook goes on answering after SIGTERM")
	err = input.ParseFlags(set, args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(stdout, injectUsage)
		set.SetOutput(stdout)
		set.PrintDefaults()
		return c, err
	case err != nil:
		return c, err
	case set.NArg() > 0:
		return c, fmt.Errorf("%q is not a flag; flags begin with --", set.Arg(0))
	case c.Sidecar == "":
		return c, errors.New("--sidecar is missing")
	case c.Certificates == "" && (c.Secret == "" || c.Webhooks == "" || c.Service == ""):
		return c, errors.New("either --certificates, or --secret, --webhooks and --service are needed")
	case c.Certificates != "" && c.Secret != "":
		return c, errors.New("--certificates and --secret can't be used together")
	case c.Validity < time.Second:
		return c, fmt.Errorf("--validity=%s is too short", c.Validity)
	}
	c.Listen, err = httpsAddress("--listen", c.Listen)
	if err != nil {
		return c, err
	}
	// This is not a flag, because the chart also runs earlier injectors, which refuse unknown flags.
	second := env.Get("UPGRADE_ADDRESS")
	if second != "" {
		c.UpgradeListen, err = httpsAddress("UPGRADE_ADDRESS", second)
		if err != nil {
			return c, err
		}
	}
	for name, path := range map[string]*string{
		"sidecar":      &c.Sidecar,
		"certificates": &c.Certificates,
		"account":      &c.Account,
	} {
		*path, err = input.Path(*path)
		if err != nil {
			return c, fmt.Errorf("--%s can't be used: %w", name, err)
		}
	}
	return c, nil
}

// httpsAddress returns the host:port in the value of a flag or a variable.
func httpsAddress(name, value string) (string, error) {
	prefix, address, err := input.Address(value, 0)
	if err != nil || prefix != "" && prefix != "https" {
		return "", fmt.Errorf("%s=%q can't be used: it must be host:port, such as :8443", name, value)
	}
	return address, nil
}
