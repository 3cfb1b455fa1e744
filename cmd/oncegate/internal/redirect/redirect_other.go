//go:build !linux

package redirect

import "errors"

// Set fails on this system.
func Set(Rules) error { return errors.ErrUnsupported }
