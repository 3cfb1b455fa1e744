package main

import (
	"fmt"
	"os/exec"
	"strings"
)

// revision names the last commit that has changed anything but results. So committing the table does not outdate it.
func revision() (string, error) {
	changes, err := git("status", "--porcelain")
	if err != nil {
		return "", err
	}
	if changes != "" {
		return "", fmt.Errorf("results belong to a revision, so commit these changes first:\n%s", changes)
	}
	return git("log", "-1", "--abbrev=8", "--format=%h")
}

// git runs a command for all files except the results.
func git(args ...string) (string, error) {
	out, err := exec.Command("git", append(args, "--", ".", ":!"+results)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, out)
	}
	return strings.TrimRight(string(out), "\n"), nil
}
