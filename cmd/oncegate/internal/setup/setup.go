// Package setup turns settings and flags into what several commands need.
package setup

import (
	"io"
	"os"
)

// IsTerminal reports whether a person probably watches w.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
