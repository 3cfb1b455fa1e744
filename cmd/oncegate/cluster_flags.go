package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/oncegate/oncegate/internal/config/input"
)

// clusterFlags name a cluster as Kafka's own tools do. Each flag overrides one setting.
type clusterFlags struct {
	brokers    string // UPSTREAM_BROKERS
	properties string // UPSTREAM_PROPERTIES_FILE
	brokersBy  string // the name of the flag that gave brokers
}

// addTo defines the flags. Their help begins with prefix.
func (f *clusterFlags) addTo(set *flag.FlagSet, prefix string) {
	set.Func("brokers", prefix+"bootstrap `addresses` host:port, separated by commas; default: $UPSTREAM_BROKERS", f.setBrokers("brokers"))
	set.Func("bootstrap-server", prefix+"the same `addresses`, by the name that Kafka's tools use", f.setBrokers("bootstrap-server"))
	set.Func("command-config", prefix+"a `file` such as client.properties, with the settings for TLS and the login; default: $UPSTREAM_PROPERTIES_FILE", func(path string) error {
		if input.Clean(path) == "" {
			return errors.New("it names no file")
		}
		f.properties = path
		return nil
	})
}

// asFlagSet returns a set that has only these flags, and prints nothing.
func (f *clusterFlags) asFlagSet() *flag.FlagSet {
	set := flag.NewFlagSet("oncegate", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	f.addTo(set, "")
	return set
}

func (f *clusterFlags) setBrokers(name string) func(string) error {
	return func(text string) error {
		if f.brokers != "" && f.brokersBy != name && f.brokers != text {
			return fmt.Errorf("--%s names other addresses; leave one of them out", f.brokersBy)
		}
		f.brokers, f.brokersBy = text, name
		_, _, err := input.Brokers(text)
		return err
	}
}

// environ returns the environment, with the flags in place of their settings.
func (f *clusterFlags) environ() []string {
	environ := os.Environ()
	if f.brokers != "" {
		environ = append(environ, "UPSTREAM_BROKERS="+f.brokers)
	}
	if f.properties != "" {
		environ = append(environ, "UPSTREAM_PROPERTIES_FILE="+f.properties)
	}
	return environ
}
