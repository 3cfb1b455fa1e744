package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/version"
	"io"
	"slices"
	"strings"
)

// finding is a message of govulncheck. The first frame of its trace is the vulnerable code. It names a
// function only if the program can call that.
type finding struct {
	OSV   string `json:"osv"`
	Fixed string `json:"fixed_version"`
	Trace []struct{ Module, Version, Function string }
}

// findings are the vulnerabilities that the program can reach.
type findings struct {
	// ofOlderGo are in this machine's Go, and mended in the toolchain that go.mod names.
	ofOlderGo []string
	others    []string
}

// readFindings reads the output of govulncheck -format json. toolchain is like go1.2.3.
func readFindings(r io.Reader, toolchain string) (all findings, err error) {
	for messages := json.NewDecoder(r); ; {
		var m struct{ Finding *finding }
		if err := messages.Decode(&m); errors.Is(err, io.EOF) {
			return findings{distinct(all.ofOlderGo), distinct(all.others)}, nil
		} else if err != nil {
			return all, err
		}
		f := m.Finding
		if f == nil || len(f.Trace) == 0 || f.Trace[0].Function == "" {
			continue
		}
		fixed := "go" + strings.TrimPrefix(f.Fixed, "v")
		if at := f.Trace[0]; at.Module == "stdlib" && version.IsValid(fixed) && version.Compare(fixed, toolchain) <= 0 {
			all.ofOlderGo = append(all.ofOlderGo, f.OSV)
		} else {
			all.others = append(all.others, fmt.Sprintf("%s in %s %s, fixed in %q", f.OSV, at.Module, at.Version, f.Fixed))
		}
	}
}

func distinct(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }
