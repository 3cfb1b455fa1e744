package main

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// killSidecar sends SIGKILL to the sidecar. The pod must have shareProcessNamespace.
func killSidecar() error {
	if os.Getenv("KUBERNETES_SERVICE_HOST") == "" {
		return errors.New("this is not a pod")
	}
	paths, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return err
	}
	for _, path := range paths {
		if command, _ := os.ReadFile(path); string(command) == "/oncegate\x00" {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			if err != nil {
				return err
			}
			return syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	return errors.New("no sidecar runs in this pod")
}
