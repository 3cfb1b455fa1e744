package journal

import (
	"os"
	"strings"
)

// bootID returns an id that changes with every start of the machine.
func bootID() string {
	b, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(b))
}
