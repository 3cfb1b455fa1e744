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
	}
	return nil
}

// listDuplicates prints each duplicate that the auditor has found.
func listDuplicates(ctx context.Context, auditor *scan.Auditor, f *auditFlags, stdout, stderr io.Writer) error {
	out, err := export.NewWriter(stdout, export.Options{
		Topic:     f.topic,
		CSV:       f.listsCSV,
		Content:   f.withContent,
		Identity:  f.options.Identity,
		KeyHeader: f.options.KeyHeader,
		Registry:  f.options.Registry,
	})
	if err != nil {
		return err
	}
	deleted := 0
	err = auditor.List(ctx, func(d *scan.Duplicate, e *audit.Entry) error {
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
	return nil
}
