package restore_test

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

var hasAdvice = regexp.MustCompile(`^(README|(cmd|internal|proxy|upstream|charts|docs|examples)/.*)\.(go|js|html|yaml|txt|md)$`)

// This reads the texts of page, log, check, tools, alerts and manual. Commands that are put together at run time are judged
// by clitest.Expect, in each test of the tools.
func TestAdviceStoresNothingTwice(t *testing.T) {
	t.Parallel()
	for _, control := range []string{"If they differ, 'oncegate restore --conflicts' does it; or add --dry-run\n", "Run:\n oncegate restore --conflicts --id a\n"} {
		if clitest.UnsafeAdvice(control, false) == nil {
			t.Errorf("this passes: %s", control)
		}
	}
	root, commands := os.DirFS("../../../.."), 0
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !hasAdvice.MatchString(path) || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(root, path)
		commands += len(clitest.Advice(string(text)))
		for _, command := range clitest.UnsafeAdvice(string(text), strings.HasSuffix(path, ".md")) {
			t.Errorf("%s: %q needs --dry-run, or an --id and a condition before it", path, command)
		}
		return err
	})
	if err != nil || commands < 15 {
		t.Errorf("%d commands were found: %v", commands, err)
	}
}

func TestAdviceForAnOldConflictStoresItOnce(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, clitest.LastWeek))
	send(clitest.Payment("a", "1", 6, clitest.LastWeek+1), clitest.Payment("a", "1", 6, clitest.LastWeek+2), clitest.Payment("a", "1", 6, clitest.LastWeek+3))
	send(clitest.Payment("a", "1", 7, clitest.LastWeek+4), clitest.Payment("a", "1", 7, clitest.LastWeek+5))
	clitest.DeleteUpTo(t, broker, 1)
	clitest.Expect(t, clitest.RestorePayments+"--all --id a --dry-run", 0, "into payments: 5\n", "it stores each retry")

	dryRun := clitest.Advice(clitest.Expect(t, clitest.RestorePayments+"--conflicts --id a", 1))[0]
	advice := clitest.Advice(clitest.Expect(t, dryRun, 1))
	if len(advice) != 4 {
		t.Fatalf("the advice is %q", advice)
	}
	for _, putBack := range []string{advice[0], advice[2]} {
		clitest.Expect(t, putBack, 0, "into payments: 1\n")
		clitest.Expect(t, putBack, 0, "into payments: 0\n")
	}
	clitest.Expect(t, dryRun, 0, "open conflicts of payments: 0\n")
}

func TestFindSaysThatADeletedOriginalWasStored(t *testing.T) {
	t.Parallel()
	broker, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, clitest.LastWeek), clitest.Payment("b", "2", 5, clitest.LastWeek))
	send(clitest.Payment("a", "1", 5, clitest.LastWeek+1), clitest.Payment("b", "3", 6, clitest.LastWeek+1))
	send(clitest.Payment("c", "4", 5, clitest.LastWeek), clitest.Payment("c", "4", 5, clitest.LastWeek)) // in one batch, the letter names no offset
	clitest.Expect(t, clitest.FindPayments+"--id a --id b --id c", 0, "!deleted", "!may never have been stored")
	clitest.DeleteUpTo(t, broker, 3)
	const deleted = ": the original was stored, and Kafka has since deleted it; 1 skipped"
	clitest.Expect(t, clitest.FindPayments+"--id a", 0, "a"+deleted+"\n", "Don't send it again", "!0 stored", "!missing")
	clitest.Expect(t, clitest.FindPayments+"--id b", 0, "b"+deleted, "may never have been stored\n", "consumer's records", "--letter 0/1\n", "!Don't")
	clitest.Expect(t, clitest.FindPayments+"--id c", 0, "c: the original was", "deleted", "!0 stored")
	clitest.Expect(t, clitest.FindPayments+"--by json:account --id 3", 0, "may never have been stored\n", "!was stored") // the original had another account
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --id a", 0, "!--by", "!--all")
	clitest.Expect(t, clitest.RestorePayments+"--by json:id --id a --dry-run", 0, "Only if these never reached your consumers")
	if s := clitest.FindStory(t, "--id b"); !s.OriginalDeleted || s.Undecided != 1 || s.Copies+s.Missing != 0 {
		t.Errorf("%+v", s)
	}
}

// A wrong id has skipped two payments. The record key of one has got a later value, so restore leaves that one out.
func TestTheCheckAdvisesARestoreThatWorksWithPrecaution(t *testing.T) {
	t.Parallel()
	const rule = "payments json:id enforce precaution=on dead-letter=left-out"
	broker, send := clitest.RuledPayments(t, strings.Replace(rule, "json:id", "json:amount", 1))
	send(clitest.Payment("a", "1", 5, 0), clitest.Payment("b", "2", 6, 0))
	send(clitest.Payment("c", "1", 5, 1), clitest.Payment("d", "2", 6, 1))
	send(clitest.Payment("e", "2", 7, 2))
	clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+broker, "IDEMPOTENCY_KEYS="+rule)
	said := clitest.Expect(t, "check kafka --strict", 1, "whose json:id it lacks: 1", "restore leaves out the 1 whose record key")
	withoutDryRun, _, _ := strings.Cut(clitest.Advice(said)[1], " --dry-run") // the first shows them as open conflicts
	clitest.Expect(t, withoutDryRun, 1, "put back into payments: 1\n")
	clitest.Expect(t, "check kafka --strict", 1, "!it lacks", "open conflicts of payments: 1")
}
