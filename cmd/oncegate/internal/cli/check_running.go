package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/check"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/proxy"
)

// checkRunning asks a running Oncegate with the same environment whether it is ready. It prints the
// problems that keep producers from writing. Probes rely on the exit code, so these problems change
// it only if strict is set. The same holds for a setting or file that has become invalid since the start.
func checkRunning(ctx context.Context, env config.Environ, strict bool, stdout, stderr io.Writer) int {
	if !strict {
		env = config.Environ{"ADMIN_ADDRESS=" + env.Get("ADMIN_ADDRESS")}
	}
	cfg, _, err := config.Load(env.With("UPSTREAM_BROKERS=unused:1"))
	if err != nil && (strict || cfg.AdminAddress == "") {
		fmt.Fprintf(stderr, "oncegate: %v\n", err)
		return 2
	}
	admin := string(cfg.AdminAddress)
	ready, text, err := check.Readiness(ctx, admin)
	if err != nil {
		fmt.Fprintf(stderr, "oncegate: no answer from ADMIN_ADDRESS=%s: %v; is Oncegate running, with the same ADMIN_ADDRESS? Before you start it, 'oncegate check kafka' examines Kafka\n", admin, err)
		return 1
	}
	if !ready {
		fmt.Fprint(stdout, text)
		return 1
	}
	problems, err := check.Problems(ctx, admin, !strict)
	if err != nil {
		problems = []string{"it is not known whether producers can write: " + err.Error()}
	}
	code := 0
	switch {
	case len(problems) > 0 && strict:
		text, code = "not ready:\n", 1
	case len(problems) > 0:
		text = "ready for probes, but:\n"
	}
	fmt.Fprint(stdout, text)
	for _, p := range problems {
		fmt.Fprintf(stdout, "- %s\n", p)
	}
	return code
}

// withProblems returns admin with one more route: the one that checkRunning requests. misspelt has the
// warnings about variables that were meant to protect.
func withProblems(admin http.Handler, p *proxy.Proxy, settings *proxy.Config, cfg *config.Config, letters *deadLetterWatch,
	ownLetters *ownLetterWatch, misspelt []string) http.Handler {
	running := &check.Running{Cluster: settings.Cluster, Dialer: settings.Dialer, Bootstrap: cfg.UpstreamBrokers}
	if cfg.IdempotencyKeys.NeedRegistry() {
		running.Registry = settings.IDs.Registry
	}
	running.Known = func() (problems []string) {
		problems = append(problems, misspelt...)
		if err := p.Unbound(); err != nil {
			problems = append(problems, fmt.Sprintf("there are %v", err))
		}
		ids := p.IDStats()
		switch {
		case ids.StoreDown && settings.IDs.Forward:
			problems = append(problems, "IDEMPOTENCY_STORE can't be used, so messages are stored without a check of their ids; the log has the reason")
		case ids.StoreDown:
			problems = append(problems, "IDEMPOTENCY_STORE can't be used, so nothing can be produced to topics with an enforced rule; the log has the reason")
		case settings.IDs.Store != nil && ids.Whole == 0:
			problems = append(problems, "IDEMPOTENCY_STORE has not answered yet")
		case ids.Rebuilding:
			problems = append(problems, "a rule's ids are being read from Kafka; until that has ended, producers of its topics may wait or get retriable errors")
		}
		if why := ownLetters.obstacle(); why != "" {
			problems = append(problems, why)
		}
		return append(problems, letters.problems()...)
	}
	return running.Serve(admin)
}
