package cli

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

var (
	advisedRestore = regexp.MustCompile("oncegate restore --[^`\n]*?('[ .,;\"]|`|\n)")
	restoreMode    = regexp.MustCompile(`--(conflicts|by|all|letter)\b`) // without one, it does not run
	settingsBefore = regexp.MustCompile(`(?:[A-Z_]+=(?:'[^'\n]*'|\S+) )+oncegate `)
	conditionWord  = regexp.MustCompile(`(?i)\b(if|unless)\b`)
	hasAdvice      = regexp.MustCompile(`^(README|(cmd|internal|proxy|upstream|charts|docs|examples)/.*)\.(go|js|html|yaml|txt|md)$`)
)

// unsafeAdvice returns the commands in a text that write without an id, or without a condition before them. The manual may
// leave out the id after the dry run of the same command.
func unsafeAdvice(text string, isManual bool) (unsafe []string) {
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

// This reads the texts of page, log, check, tools, alerts and manual. Commands that are put together at run time are judged
// by expectCommand, in each test of the tools.
func TestAdviceStoresNothingTwice(t *testing.T) {
	t.Parallel()
	for _, control := range []string{"If they differ, 'oncegate restore --conflicts' does it; or add --dry-run\n", "Run:\n oncegate restore --conflicts --id a\n"} {
		if unsafeAdvice(control, false) == nil {
			t.Errorf("this passes: %s", control)
		}
	}
	root, commands := os.DirFS("../../../.."), 0
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !hasAdvice.MatchString(path) || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(root, path)
		commands += len(advisedRestore.FindAll(text, -1))
		for _, command := range unsafeAdvice(string(text), strings.HasSuffix(path, ".md")) {
			t.Errorf("%s: %q needs --dry-run, or an --id and a condition before it", path, command)
		}
		return err
	})
	if err != nil || commands < 15 {
		t.Errorf("%d commands were found: %v", commands, err)
	}
}

func TestAdviceForAnOldConflictStoresItOnce(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, lastWeek))
	send(sentPayment("a", "1", 6, lastWeek+1), sentPayment("a", "1", 6, lastWeek+2), sentPayment("a", "1", 6, lastWeek+3))
	send(sentPayment("a", "1", 7, lastWeek+4), sentPayment("a", "1", 7, lastWeek+5))
	deleteUpTo(t, broker, 1)
	expectCommand(t, restorePayments+"--all --id a --dry-run", 0, "into payments: 5\n", "it stores each retry")

	dryRun := advisedRestore.FindString(expectCommand(t, restorePayments+"--conflicts --id a", 1))
	advice := advisedRestore.FindAllString(expectCommand(t, dryRun, 1), -1)
	if len(advice) != 4 {
		t.Fatalf("the advice is %q", advice)
	}
	for _, putBack := range []string{advice[0], advice[2]} {
		expectCommand(t, putBack, 0, "into payments: 1\n")
		expectCommand(t, putBack, 0, "into payments: 0\n")
	}
	expectCommand(t, dryRun, 0, "open conflicts of payments: 0\n")
}

func TestFindSaysThatADeletedOriginalWasStored(t *testing.T) {
	broker, send := ruledPayments(t, paymentsRule)
	send(sentPayment("a", "1", 5, lastWeek), sentPayment("b", "2", 5, lastWeek))
	send(sentPayment("a", "1", 5, lastWeek+1), sentPayment("b", "3", 6, lastWeek+1))
	send(sentPayment("c", "4", 5, lastWeek), sentPayment("c", "4", 5, lastWeek)) // in one batch, the letter names no offset
	expectCommand(t, findPayments+"--id a --id b --id c", 0, "!deleted", "!may never have been stored")
	deleteUpTo(t, broker, 3)
	const deleted = ": the original was stored, and Kafka has since deleted it; 1 skipped"
	expectCommand(t, findPayments+"--id a", 0, "a"+deleted+"\n", "Don't send it again", "!0 stored", "!missing")
	expectCommand(t, findPayments+"--id b", 0, "b"+deleted, "may never have been stored\n", "consumer's records", "--letter 0/1\n", "!Don't")
	expectCommand(t, findPayments+"--id c", 0, "c: the original was", "deleted", "!0 stored")
	expectCommand(t, findPayments+"--by json:account --id 3", 0, "may never have been stored\n", "!was stored") // the original had another account
	expectCommand(t, restorePayments+"--conflicts --id a", 0, "!--by", "!--all")
	expectCommand(t, restorePayments+"--by json:id --id a --dry-run", 0, "Only if these never reached your consumers")
	if s := findStory(t, "--id b"); !s.OriginalDeleted || s.Undecided != 1 || s.Copies+s.Missing != 0 {
		t.Errorf("%+v", s)
	}
}

// A wrong id has skipped two payments. The record key of one has got a later value, so restore leaves that one out.
func TestTheCheckAdvisesARestoreThatWorksWithPrecaution(t *testing.T) {
	const rule = "payments json:id enforce precaution=on dead-letter=left-out"
	broker, send := ruledPayments(t, strings.Replace(rule, "json:id", "json:amount", 1))
	send(sentPayment("a", "1", 5, 0), sentPayment("b", "2", 6, 0))
	send(sentPayment("c", "1", 5, 1), sentPayment("d", "2", 6, 1))
	send(sentPayment("e", "2", 7, 2))
	checkWith(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+rule)
	said := expectCommand(t, "check kafka --strict", 1, "whose json:id it lacks: 1", "restore leaves out the 1 whose record key")
	dryRun := advisedRestore.FindStringSubmatch(said)
	expectCommand(t, strings.TrimSuffix(dryRun[0], " --dry-run"+dryRun[1]), 1, "put back into payments: 1\n")
	expectCommand(t, "check kafka --strict", 1, "!it lacks", "not in payments, and have no original there: 1, at 0/1")
}
