package auditing

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestAnAuditFitsItsRoomOrRefuses(t *testing.T) {
	const mib = 1 << 20
	noDisk := os.ErrNotExist
	for name, c := range map[string]struct {
		room
		want string // the mebibytes, or a part of the error
	}{
		"with a disk":                  {room{needed: 900 * mib, isDefault: true}, "64 <nil>"},
		"a small topic needs no disk":  {room{needed: mib, isDefault: true, noDisk: noDisk}, "64 <nil>"},
		"a tight container":            {room{needed: 900 * mib, isDefault: true, container: 64 * mib}, "32 <nil>"},
		"a container with room":        {room{needed: 100 * mib, isDefault: true, container: 300 * mib, noDisk: noDisk}, "100 <nil>"},
		"a container without":          {room{needed: 900 * mib, isDefault: true, container: 300 * mib, noDisk: noDisk}, "as a Job"},
		"no limit is no licence":       {room{needed: 900 * mib, isDefault: true, noDisk: noDisk}, "--memory 900MiB"},
		"--memory is not raised":       {room{needed: 100 * mib, container: 300 * mib, noDisk: noDisk}, "--memory 100MiB"},
		"--memory beyond the limit":    {room{needed: 900 * mib, container: 64 * mib}, "as a Job"},
		"--memory that stays unused":   {room{needed: mib, container: 64 * mib}, "64 <nil>"},
		"a compacted topic gets a try": {room{needed: 900 * mib, isAtMost: true, isDefault: true, container: 124 * mib, noDisk: noDisk}, "80 <nil>"},
	} {
		c.memory = defaultMemory
		memory, err := c.forChecks()
		if got := fmt.Sprint((memory+mib/2)/mib, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s; want %s", name, got, c.want)
		}
	}
}
