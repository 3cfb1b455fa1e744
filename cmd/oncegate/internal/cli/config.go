package cli

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/input"
)

const configUsage = `oncegate config prints each setting and where its value comes from. Settings are
environment variables. It also reads the files that they name, as the proxy does.

Exit code 0: the settings can be used; 2: they can't.

`

// runConfig prints each setting and where its value comes from.
func runConfig(ctx context.Context, env config.Environ, args []string, stdout, stderr io.Writer) int {
	set := flag.NewFlagSet("oncegate config", flag.ContinueOnError)
	set.SetOutput(io.Discard) // errors are printed below
	asEnv := set.Bool("env", false, "print a line NAME=value for each setting; nothing if the settings have errors")
	startup := set.Duration("startup", 0, "before a sidecar starts: also try STATE_DIR, and wait this long for files that can't be used yet")
	err := input.ParseFlags(set, args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(stdout, configUsage)
		set.SetOutput(stdout)
		set.PrintDefaults()
		return 0
	case err != nil:
		fmt.Fprintf(stderr, "oncegate config: %v\n'oncegate config -h' lists the flags\n", err)
		return 2
	case set.NArg() > 0:
		return refuseArgument("config", set.Arg(0), stderr)
	}
	cfg, warnings, err := loadWithFiles(env)
	if *startup > 0 {
		ctx, cancel := context.WithTimeout(ctx, *startup)
		defer cancel()
		for err != nil && filesMayHelp(env) && ctx.Err() == nil {
			time.Sleep(250 * time.Millisecond)
			cfg, warnings, err = loadWithFiles(env)
		}
		if err == nil {
			err = tryStateDir(cfg.StateDir)
		}
	}
	switch {
	case !*asEnv:
		fmt.Fprint(stdout, cfg.Values(env))
	case err == nil:
		fmt.Fprint(stdout, cfg.Env(env))
	}
	for _, w := range warnings {
		fmt.Fprintln(stderr, "oncegate:", w)
	}
	if err != nil {
		fmt.Fprintf(stderr, "oncegate: %v\n", err)
		return 2
	}
	return 0
}

// loadWithFiles loads the settings, and reads the files that they name.
func loadWithFiles(env config.Environ) (cfg config.Config, warnings []string, err error) {
	cfg, warnings, err = loadSettings(env)
	if err != nil {
		return cfg, warnings, err
	}
	loaded := cfg // fileFaults removes an unusable registry from its argument
	warn := func(text string) { warnings = append(warnings, text) }
	faults := fileFaults(&loaded, warn)
	if faults != nil {
		err = faults
	}
	invalid := checkCertificate(&cfg, warn)
	if invalid != nil {
		warn(invalid.Error())
	}
	return cfg, warnings, err
}

// filesMayHelp reports whether the settings could be used with the right files.
func filesMayHelp(env config.Environ) bool {
	given := make(map[string]string)
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		given[name] = value
	}
	return len(config.FaultsElsewhere(given, true)) == 0
}
