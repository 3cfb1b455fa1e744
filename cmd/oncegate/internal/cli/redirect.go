package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/redirect"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/input"
)

const redirectUsage = `oncegate redirect sets firewall rules that send connections to Kafka through
Oncegate, and exits. The rules apply to the whole network namespace. Oncegate needs
LISTEN_REDIRECTED=on; see docs/redirect.md.

`

// runRedirect sets the rules. It returns the exit code: 2 if the flags are wrong.
func runRedirect(args []string, stdout, stderr io.Writer) int {
	rules, err := parseRedirectFlags(args, stdout)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintf(stderr, "oncegate redirect: %v\n", err)
		return 2
	}
	if err := redirect.Set(rules); err != nil {
		fmt.Fprintf(stderr, "oncegate redirect: %v; it needs the capability NET_ADMIN, and Linux 5.2 or newer with nftables\n", err)
		return 1
	}
	if len(rules.Ports) > 0 {
		fmt.Fprintf(stdout, "connections to the ports %v now go to Oncegate at port %d, except those of user %d\n", rules.Ports, rules.To, rules.User)
	}
	return 0
}

func parseRedirectFlags(args []string, stdout io.Writer) (r redirect.Rules, err error) {
	set := flag.NewFlagSet("oncegate redirect", flag.ContinueOnError)
	set.SetOutput(io.Discard) // errors are returned
	set.Func("ports", "the brokers' `ports`, separated by commas", func(text string) (err error) {
		r.Ports, err = config.ParsePorts(text)
		return err
	})
	to := set.Uint("to", 9092, "the `port` of LISTEN_ADDRESS")
	user := set.Int64("user", -1, "the numeric `id` of Oncegate's user, whose connections are not redirected")
	remove := set.Bool("remove", false, "remove the rules")
	err = input.ParseFlags(set, args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(stdout, redirectUsage)
		set.SetOutput(stdout)
		set.PrintDefaults()
		return r, err
	case err != nil:
		return r, err
	case set.NArg() > 0:
		return r, fmt.Errorf("%q is not a flag; flags begin with --", set.Arg(0))
	case *remove:
		return redirect.Rules{}, nil
	case len(r.Ports) == 0:
		return r, errors.New("--ports is missing")
	case *user < 0 || *user >= math.MaxUint32:
		return r, errors.New("--user must be the numeric id of Oncegate's user")
	case *to < 1 || *to > math.MaxUint16:
		return r, fmt.Errorf("--to=%d is not a port from 1 to 65535", *to)
	}
	r.To, r.User = uint16(*to), uint32(*user)
	return r, nil
}
