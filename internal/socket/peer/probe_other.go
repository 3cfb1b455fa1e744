//go:build !linux

package peer

import (
	"errors"
	"runtime"
)

// Probe returns an error, since Oncegate can't ask the kernel on this system.
func Probe() error { return errors.New("no SIOCOUTQ on " + runtime.GOOS) }
