package setup

import (
	"errors"
	"flag"
	"fmt"
	"io"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/input"
)

// ClusterFlags name a cluster as Kafka's own tools do. Each flag overrides one setting.
type ClusterFlags struct {
	Brokers    string // UPSTREAM_BROKERS
	Properties string // UPSTREAM_PROPERTIES_FILE
	brokersBy  string // the name of the flag that gave brokers
}

// AddTo defines the flags. Their help begins with prefix.
func (f *ClusterFlags) AddTo(set *flag.FlagSet, prefix string) {
	set.Func("brokers", prefix+"bootstrap `addresses` host:port, separated by commas; default: $UPSTREAM_BROKERS", f.setBrokers("brokers"))
	set.Func("bootstrap-server", prefix+"the same `addresses`, by the name that Kafka's tools use", f.setBrokers("bootstrap-server"))
	set.Func("command-config", prefix+"a `file` such as client.properties, with the settings for TLS and the login; default: $UPSTREAM_PROPERTIES_FILE", func(path string) error {
		if input.Clean(path) == "" {
			return errors.New("it names no file")
		}
		f.Properties = path
		return nil
	})
}

// AsFlagSet returns a set that has only these flags, and prints nothing.
func (f *ClusterFlags) AsFlagSet() *flag.FlagSet {
	set := flag.NewFlagSet("oncegate", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	f.AddTo(set, "")
	return set
}

func (f *ClusterFlags) setBrokers(name string) func(string) error {
	return func(text string) error {
		if f.Brokers != "" && f.brokersBy != name && f.Brokers != text {
			return fmt.Errorf("--%s names other addresses; leave one of them out", f.brokersBy)
		}
		f.Brokers, f.brokersBy = text, name
		_, _, err := input.Brokers(text)
		return err
	}
}

// Override returns env with the flags in place of their settings.
func (f *ClusterFlags) Override(env config.Environ) config.Environ {
	if f.Brokers != "" {
		env = env.With("UPSTREAM_BROKERS=" + f.Brokers)
	}
	if f.Properties != "" {
		env = env.With("UPSTREAM_PROPERTIES_FILE=" + f.Properties)
	}
	return env
}

// RefuseExtraArguments returns an error if something follows the flags.
func RefuseExtraArguments(set *flag.FlagSet) error {
	if set.NArg() > 0 {
		return fmt.Errorf("%q is not a flag; flags begin with --", set.Arg(0))
	}
	return nil
}
