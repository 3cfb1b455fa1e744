package cli

import (
	"runtime/debug"
	"testing"
)

func TestVersion(t *testing.T) {
	t.Parallel()
	const commit = "c69e9da4f2b04d1be36e2d4e9d5d0f1e2a3b4c5d"
	module := func(version string, settings ...debug.BuildSetting) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: version}, Settings: settings}
	}
	revision := debug.BuildSetting{Key: "vcs.revision", Value: commit}
	for _, c := range []struct {
		name, version, commit string
		info                  *debug.BuildInfo
		want                  string
	}{
		{"a release", "1.2.3", commit, module("(devel)"), "oncegate 1.2.3 (c69e9da4f2b0)"},
		{"go install of a release", "", "", module("v1.2.3"), "oncegate 1.2.3"},
		{"go install of a commit", "", "", module("v0.0.0-20261217190000-c69e9da4f2b0"), "oncegate 0.0.0-20261217190000-c69e9da4f2b0"},
		{"go build in a clone", "", "", module("v0.0.0-20261217190000-c69e9da4f2b0+dirty", revision), "oncegate 0.0.0-20261217190000-c69e9da4f2b0+dirty"},
		{"go build at a tag", "", "", module("v1.2.3", revision), "oncegate 1.2.3 (c69e9da4f2b0)"},
		{"make build", "", commit, module("(devel)"), "oncegate dev (c69e9da4f2b0)"},
		{"go run", "", "", module("(devel)"), "oncegate dev (unknown commit)"},
	} {
		if got := buildOf(c.version, c.commit, c.info).String(); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
