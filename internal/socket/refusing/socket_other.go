//go:build !linux

package refusing

import "errors"

// On macOS, a socket stops listening only when it is closed. Then another program could take its port.
const isSupported = false

func stopListening(int) error { return errors.ErrUnsupported }

func listenAgain(int) error { return errors.ErrUnsupported }
