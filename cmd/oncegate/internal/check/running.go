package check

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/upstream"
)

// problemsPath answers with what keeps producers from writing, a line for each problem. With ?quick,
// one broker that answers is enough.
const problemsPath = "/problems"

const (
	// quickPatience keeps `oncegate check` fast enough for a probe.
	quickPatience = 400 * time.Millisecond
	// reuseFor limits the connections that requests cause, since other pods can reach the path.
	reuseFor = time.Second
)

// Running looks for the problems of a running Oncegate. It asks the brokers anew: an idle Oncegate
// doesn't know that they are gone.
type Running struct {
	Known     func() []string // the problems that Oncegate knows of without asking
	Cluster   *upstream.Cluster
	Dialer    *upstream.Dialer
	Bootstrap []string           // they stand for the brokers, while none is known
	Registry  *identity.Registry // nil unless a rule needs it

	quick, thorough look
}

// look is the last result of asking the brokers.
type look struct {
	mu       sync.Mutex
	ended    time.Time
	problems []string
}

func (l *look) get(patience time.Duration, ask func(context.Context) []string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.ended) > reuseFor {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		l.problems = ask(ctx)
		l.ended = time.Now()
	}
	return l.problems
}

// Serve returns admin, with the path for problems.
func (r *Running) Serve(admin http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path != problemsPath || req.Method != http.MethodGet {
			admin.ServeHTTP(w, req)
			return
		}
		problems := r.problems(req.URL.Query().Has("quick"))
		if len(problems) == 0 {
			fmt.Fprintln(w, "none")
			return
		}
		for i := range problems {
			problems[i] = asText(strings.ReplaceAll(problems[i], "\n", "; "))
		}
		http.Error(w, strings.Join(problems, "\n"), http.StatusServiceUnavailable)
	})
}

func (r *Running) problems(quick bool) (all []string) {
	if quick {
		all = append(all, r.quick.get(quickPatience, r.askAny)...)
	} else {
		all = append(all, r.thorough.get(patience, r.askAll)...)
	}
	if _, err := r.Cluster.Silent(); err != nil && len(all) == 0 {
		all = append(all, "Kafka does not answer Oncegate's questions: "+err.Error())
	}
	return append(all, r.Known()...)
}

// askAny greets one broker after the other, until one answers.
func (r *Running) askAny(ctx context.Context) []string {
	var addrs []string
	for _, b := range r.Cluster.Brokers() {
		addrs = append(addrs, b.Addr)
	}
	if len(addrs) == 0 {
		addrs = r.Bootstrap
	}
	var err error
	for _, addr := range addrs {
		_, err = r.Dialer.Greet(ctx, addr)
		if err == nil {
			return nil
		}
		if end, _ := ctx.Deadline(); !time.Now().Before(end) {
			return []string{fmt.Sprintf("the broker at %s has not answered in time; 'oncegate check --strict' waits longer", addr)}
		}
	}
	return []string{fmt.Sprintf("no broker can be reached, so nothing can be produced: %v", err)}
}

// askAll asks each broker, with Oncegate's login if it has one, and the registry.
func (r *Running) askAll(ctx context.Context) (problems []string) {
	brokers := r.Cluster.Brokers()
	errs := make([]error, len(brokers))
	var registry error
	var asking sync.WaitGroup
	for i, b := range brokers {
		asking.Go(func() { errs[i] = r.reach(ctx, b.Addr) })
	}
	if r.Registry != nil {
		asking.Go(func() { registry = r.Registry.Check(ctx) })
	}
	if len(brokers) == 0 {
		problems = r.askAny(ctx)
	}
	asking.Wait()
	for i, b := range brokers {
		if errs[i] != nil {
			problems = append(problems, fmt.Sprintf("broker %d can't be reached, so nothing can be produced to its partitions: %v", b.ID, errs[i]))
		}
	}
	if registry != nil {
		problems = append(problems, fmt.Sprintf("messages with a schema that is not known yet get errors: %v", registry))
	}
	return problems
}

func (r *Running) reach(ctx context.Context, addr string) error {
	_, err := r.Dialer.Greet(ctx, addr)
	if err != nil || !r.Dialer.Authenticates() {
		return err
	}
	conn, err := r.Dialer.Dial(ctx, addr)
	if err != nil {
		return err
	}
	conn.Close()
	return nil
}

// ErrNoProblemsPath says that the running Oncegate can't be asked for its problems.
var ErrNoProblemsPath = errors.New("the running Oncegate is of an earlier release, which does not tell its problems; restart it")

// Problems asks the Oncegate at an ADMIN_ADDRESS what keeps producers from writing.
func Problems(ctx context.Context, admin string, quick bool) ([]string, error) {
	path, within := problemsPath, 3*patience // another look may be under way
	if quick {
		path, within = path+"?quick", 2*quickPatience
	}
	answer, text, err := askAdmin(ctx, admin, path, within)
	switch {
	case err != nil:
		return nil, err
	case answer.StatusCode == http.StatusOK:
		return nil, nil
	case answer.StatusCode == http.StatusServiceUnavailable:
		return strings.Split(strings.TrimSpace(text), "\n"), nil
	}
	return nil, ErrNoProblemsPath
}
