package cli

import (
	"fmt"
	"runtime/debug"
	"strings"
)

var version, commit string

// SetBuild takes what the linker has set, which may be nothing. It must be called before Run.
func SetBuild(linkedVersion, linkedCommit string) { version, commit = linkedVersion, linkedCommit }

// build identifies this binary.
type build struct{ version, commit string }

// thisBuild fills in what the linker has not set. 'go install' records the
// version of the module, and 'go build' in a clone records the commit. 'go run'
// records neither, unless it has the flag -buildvcs=true.
func thisBuild() build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	return buildOf(version, commit, info)
}

func buildOf(version, commit string, info *debug.BuildInfo) build {
	b := build{version, commit}
	if b.version == "" && info.Main.Version != "(devel)" {
		b.version = strings.TrimPrefix(info.Main.Version, "v")
	}
	if b.version == "" {
		b.version = "dev"
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && b.commit == "" {
			b.commit = s.Value
		}
	}
	return b
}

func (b build) String() string {
	if b.commit == "" && b.version == "dev" {
		return "oncegate dev (unknown commit)"
	}
	// Between two releases, Go's version ends in the commit.
	if short := fmt.Sprintf("%.12s", b.commit); !strings.Contains(b.version, short) {
		return fmt.Sprintf("oncegate %s (%s)", b.version, short)
	}
	return "oncegate " + b.version
}
