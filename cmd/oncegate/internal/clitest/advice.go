package clitest

import (
	"regexp"
	"strings"
)

var (
	advisedRestore = regexp.MustCompile("oncegate restore --[^`\n]*?('[ .,;\"]|`|\n)")
	restoreMode    = regexp.MustCompile(`--(conflicts|by|all|letter)\b`) // without one, it does not run
	settingsBefore = regexp.MustCompile(`(?:[A-Z_]+=(?:'[^'\n]*'|\S+) )+oncegate `)
	conditionWord  = regexp.MustCompile(`(?i)\b(if|unless)\b`)
)

// UnsafeAdvice returns the commands in a text that write without an id, or without a condition before them. The manual may
// leave out the id after the dry run of the same command.
func UnsafeAdvice(text string, isManual bool) (unsafe []string) {
	text = settingsBefore.ReplaceAllString(text, "oncegate ") // they are part of their command
	reach := 200                                              // bytes between a condition and its command
	if isManual {
		reach = 500
	}
	for _, at := range advisedRestore.FindAllStringSubmatchIndex(text, -1) {
		before, command := text[:at[0]], text[at[0]:at[2]]
		if !restoreMode.MatchString(command) || strings.Contains(command, "--dry-run") {
			continue
		}
		isChosen := strings.Contains(command, "--id ") || strings.Contains(command, "--letter ") || isManual && strings.Contains(before, command+" --dry-run")
		if !isChosen || strings.Contains(command, "--all") || !conditionWord.MatchString(before[max(0, len(before)-reach):]) {
			unsafe = append(unsafe, command)
		}
	}
	return unsafe
}

// Advice returns the commands of oncegate restore in a text.
func Advice(text string) []string { return advisedRestore.FindAllString(text, -1) }
