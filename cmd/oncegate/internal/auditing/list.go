package auditing

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/export"
	"github.com/oncegate/oncegate/internal/audit/scan"
	"github.com/oncegate/oncegate/internal/config/input"
)

func (f *auditFlags) parseList(format string) error {
	word, err := input.Word(format, "csv", "jsonl")
	if err != nil {
		return errors.New("write csv, or jsonl for JSON lines")
	}
	f.options.List, f.listsCSV = true, word == "csv"
	return nil
}

// checkList refuses flags that contradict --list, or need it.
func (f *auditFlags) checkList() error {
	switch {
	case f.options.List && f.suggest:
		return errors.New("--list has no effect with --suggest; find the id first, then list with --by")
	case f.options.List && f.json:
		return errors.New("--list and --json both say what to print; for a list in JSON, write only --list jsonl")
	case f.withContent && !f.options.List:
		return errors.New("--with-content needs --list csv or --list jsonl")
	case f.withDiffering && !f.options.List:
		return errors.New("--with-differing needs --list csv or --list jsonl")
	}
	return nil
}

// compareAsTheRule makes the list compare the parts that the topic's rule names, if the environment has such a rule.
func (f *auditFlags) compareAsTheRule(stderr io.Writer) {
	rule, err := ruleOf(f.env, f.topic)
	switch {
	case err != nil:
		fmt.Fprintf(stderr, "oncegate audit: the topic's rule is not used, so record key, value and kind are compared: %v\n", err)
	case rule != nil:
		f.options.Comparison = rule.Comparison()
	}
}

// listDuplicates prints the duplicates that the auditor has found. Users refund what the list has, so a copy with other
// content is left out unless they ask for it: it may be a payment of its own.
func listDuplicates(ctx context.Context, auditor *scan.Auditor, f *auditFlags, stdout, stderr io.Writer) error {
	out, err := export.NewWriter(stdout, export.Options{
		Topic:    f.topic,
		CSV:      f.listsCSV,
		Content:  f.withContent,
		Differs:  f.withDiffering,
		Identity: f.options.Identity,
		IDHeader: f.options.IDHeader,
		Registry: f.options.Registry,
	})
	if err != nil {
		return err
	}
	deleted, differing := 0, 0
	err = auditor.List(ctx, func(d *scan.Duplicate, e *audit.Entry) error {
		if d.Differs && !f.withDiffering {
			differing++
			return nil
		}
		if e == nil {
			deleted++
		}
		return out.Write(ctx, d, e)
	})
	flushErr := out.Flush()
	if err == nil {
		err = flushErr
	}
	if err != nil {
		return fmt.Errorf("the list is not complete: %w", err)
	}
	if deleted > 0 {
		fmt.Fprintf(stderr, "oncegate audit: Kafka has removed %d of the duplicates, so the list has only their places\n", deleted)
	}
	if differing > 0 {
		fmt.Fprintf(stderr, "oncegate audit: copies with a known id but other content are not listed: %d; they may be messages of their own. To list them too, add --with-differing\n", differing)
	}
	return nil
}
