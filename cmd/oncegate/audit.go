package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime/debug"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/scan"
)

// The exit codes of oncegate audit.
const (
	auditClean  = 0
	auditFound  = 1
	auditFailed = 2 // it could not run, or did not finish
)

// runAudit looks for duplicates, gaps and reordering in a topic.
func runAudit(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	f, err := parseAuditFlags(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return auditClean
	}
	if err != nil {
		fmt.Fprintf(stderr, "oncegate audit: %v\n'oncegate audit -h' lists the flags\n", err)
		return auditFailed
	}
	result, err := auditTopic(ctx, f, stderr)
	if err != nil {
		fmt.Fprintf(stderr, "oncegate audit: %v\n", err)
		return auditFailed
	}
	if f.json {
		out := json.NewEncoder(stdout)
		out.SetIndent("", "  ")
		if err := out.Encode(result); err != nil {
			fmt.Fprintf(stderr, "oncegate audit: %v\n", err)
			return auditFailed
		}
	} else {
		fmt.Fprint(stdout, result)
	}
	for kind := range f.failOn {
		if result.Found(kind) > 0 {
			return auditFound
		}
	}
	return auditClean
}

func auditTopic(ctx context.Context, f *auditFlags, stderr io.Writer) (*scan.Result, error) {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(f.brokers...),
		kgo.ClientID("oncegate-audit"),
		kgo.DialTimeout(5*time.Second),
		kgo.RequestRetries(3),
		kgo.RetryTimeout(15*time.Second),
	)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	topic, err := audit.OpenTopic(ctx, client, f.topic, f.selection)
	if err != nil {
		return nil, withBrokers(err, f)
	}
	auditor, err := scan.NewAuditor(topic, f.options)
	if err != nil {
		return nil, err
	}
	defer auditor.Close()

	// Otherwise the garbage collector lets the heap grow to twice the memory in
	// use, sorting buffers included.
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(f.options.Memory + f.options.Memory/4 + auditOverhead))

	p := newProgress(stderr, topic.Total())
	defer p.end()
	for b, err := range topic.Batches(ctx) {
		if err != nil {
			return nil, err
		}
		if err := auditor.Add(b); err != nil {
			return nil, err
		}
		p.read(b)
	}
	p.comparing()
	return auditor.Result()
}

// auditOverhead is the memory for everything but the checks: answers of brokers,
// decompressors, the program itself. With less, the garbage collector would run
// all the time.
const auditOverhead = 64 << 20

// withBrokers adds the brokers' addresses to err if none could be reached.
func withBrokers(err error, f *auditFlags) error {
	if strings.Contains(err.Error(), "dial") {
		return fmt.Errorf("none of %s can be reached: %w", strings.Join(f.brokers, ", "), err)
	}
	return err
}
