package setup

import (
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// This file reads what the kernel's control groups say about memory.

const (
	groupsV2 = "sys/fs/cgroup"
	groupsV1 = "sys/fs/cgroup/memory"
)

// MachineMemory returns the machine's memory in bytes, or 0 if the system does not show it as Linux does.
func MachineMemory(root fs.FS) int64 {
	text, _ := fs.ReadFile(root, "proc/meminfo")
	var kibibytes int64
	_, _ = fmt.Sscanf(string(text), "MemTotal: %d kB", &kibibytes)
	return kibibytes << 10
}

// ContainerMemory returns the smallest memory limit of the control groups that
// this process is in, in bytes, or 0 if there is none. Groups are nested, and the
// limit of each one above holds, too.
func ContainerMemory(root fs.FS) int64 {
	smallest := int64(math.MaxInt64)
	note := func(limit int64) {
		if limit > 0 && limit < 1<<50 { // more memory than any machine has means no limit
			smallest = min(smallest, limit)
		}
	}
	v1, v2 := ownGroups(root)
	note(readNumber(root, v1+"/memory.limit_in_bytes", ""))
	// This includes the groups above, also those that a container can't see.
	note(readNumber(root, v1+"/memory.stat", "hierarchical_memory_limit "))
	for dir := v2; strings.HasPrefix(dir, groupsV2); dir = path.Dir(dir) {
		note(readNumber(root, dir+"/memory.max", ""))
	}
	if smallest == math.MaxInt64 {
		return 0
	}
	return smallest
}

// SharedMemory returns how many bytes of tmpfs are charged to this process's control group.
func SharedMemory(root fs.FS) int64 {
	v1, v2 := ownGroups(root)
	// Only one of the versions controls memory.
	return max(readNumber(root, v1+"/memory.stat", "shmem "), readNumber(root, v2+"/memory.stat", "shmem "))
}

// usedMemory returns how many bytes of this process's control group the kernel can't take back.
func usedMemory(root fs.FS) int64 {
	v1, v2 := ownGroups(root)
	return max(readNumber(root, v1+"/memory.stat", "rss "), readNumber(root, v2+"/memory.stat", "anon ")) + SharedMemory(root)
}

// ownGroups returns the folders of this process's control groups of version 1 and 2. They may not exist.
func ownGroups(root fs.FS) (v1, v2 string) {
	v1, v2 = groupsV1, groupsV2
	lines, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(lines)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		switch {
		case controllers == "":
			v2 = path.Join(groupsV2, group)
		case slices.Contains(strings.Split(controllers, ","), "memory"):
			v1 = mountedGroup(root, group)
		}
	}
	return v1, v2
}

// mountedGroup returns the folder of a group of version 1. A container is told the host's path, but has its own
// group mounted as the root. So only the end of that path may exist there, as for a service inside the container.
func mountedGroup(root fs.FS, group string) string {
	for ; group != ""; _, group, _ = strings.Cut(group, "/") {
		if _, err := fs.Stat(root, path.Join(groupsV1, group)); err == nil {
			break
		}
	}
	return path.Join(groupsV1, group)
}

// readNumber returns the number that follows prefix in the first line that begins with it. It returns 0
// if there is no such file, line or number, as for the limit "max".
func readNumber(root fs.FS, file, prefix string) int64 {
	text, _ := fs.ReadFile(root, file)
	for line := range strings.Lines(string(text)) {
		if number, ok := strings.CutPrefix(line, prefix); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
			return n
		}
	}
	return 0
}
