//go:build !linux

package journal

import "golang.org/x/sys/unix"

// bootID returns an id that changes with every start of the machine. Only macOS has this one.
func bootID() string {
	s, _ := unix.Sysctl("kern.bootsessionuuid")
	return s
}
