// Package figures lets a test give figures to the table of `make release-check`.
package figures

import "fmt"

// Prefix begins a line of output that the table takes over.
const Prefix = "*** FIGURES: "

// Printf prints such a line.
func Printf(format string, args ...any) { fmt.Println(Prefix + fmt.Sprintf(format, args...)) }
