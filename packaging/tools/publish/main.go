// Command publish pushes the image and the chart of a release to an OCI registry, with Docker's
// credentials. release.sh runs it twice: before the build, to find what would fail, and after it.
//
//	publish -registry ADDRESS -version 1.2.3 -commit SHA -time SECONDS check linux/amd64 linux/arm64
//	publish -registry ADDRESS -version 1.2.3 -commit SHA -time SECONDS push IMAGE_LAYOUT CHART.tgz
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
)

func main() {
	var r release
	registry := flag.String("registry", "", "the registry, and the path in it")
	flag.StringVar(&r.version, "version", "", "the release's version")
	flag.StringVar(&r.commit, "commit", "", "its commit")
	flag.Int64Var(&r.time, "time", 0, "the commit's time, in seconds since 1970")
	flag.Parse()
	if err := run(&r, *registry, flag.Args()); err != nil {
		fmt.Fprintf(os.Stderr, "FAILED: %v\n", err)
		os.Exit(1)
	}
}

func run(r *release, typed string, args []string) error {
	address, err := parseAddress(typed)
	if err != nil {
		return err
	}
	if r.registry, err = connect(address); err != nil {
		return err
	}
	switch {
	case len(args) > 1 && args[0] == "check":
		return r.check(args[1:])
	case len(args) == 3 && args[0] == "push":
		return r.push(args[1], args[2])
	}
	return errors.New("it needs the arguments check PLATFORM..., or push IMAGE_LAYOUT CHART.tgz")
}

// release is a version of Oncegate, and the registry to which it goes.
type release struct {
	version, commit string
	time            int64
	registry        *registry
}

// revisionKey is the image's label and the chart's annotation that have the commit.
const revisionKey = "org.opencontainers.image.revision"

// tag returns the tag of the image and of the chart. A tag can't have a +, so Helm writes _ for it.
func (r *release) tag() string { return strings.ReplaceAll(r.version, "+", "_") }

// taken returns the error for a version that a repository has with other content.
func (r *release) taken(repository, how string) error {
	return fmt.Errorf(`%s:%s exists with other content: %s.
Somebody may run it, so it is not replaced. Give this commit a version of its own, with a higher tag such as v1.2.3-rc.1.
Or publish to another path, or delete this version of the image and of the chart in the registry`, r.registry.name(repository), r.tag(), how)
}
