package check

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/upstream"
)

// problemsPath responds with what keeps producers from writing, one problem on each line. With
// ?quick, one responding broker is enough.
const problemsPath = "/problems"

const (
	// quickTimeout keeps `oncegate check` fast enough for a probe.
	quickTimeout = 400 * time.Millisecond
	// cacheTime limits the connections that requests cause, since other pods can reach the path.
	cacheTime = time.Second
)

// Running looks for the problems of a running Oncegate. It contacts the brokers itself, because an
// idle Oncegate doesn't notice that they are gone.
type Running struct {
	Known     func() []string // returns the problems that Oncegate already knows
	Cluster   *upstream.Cluster
	Dialer    *upstream.Dialer
	Bootstrap []string           // used while no broker is known
	Registry  *identity.Registry // nil unless a rule needs it

	quick, thorough cachedProbe
}

// cachedProbe holds the last result of probing the brokers.
type cachedProbe struct {
	mu       sync.Mutex
	ended    time.Time
	problems []string
}

func (l *cachedProbe) get(timeout time.Duration, probe func(context.Context) []string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.ended) > cacheTime {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		l.problems = probe(ctx)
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
			problems[i] = printable.Text(strings.ReplaceAll(problems[i], "\n", "; "))
		}
		http.Error(w, strings.Join(problems, "\n"), http.StatusServiceUnavailable)
	})
}

func (r *Running) problems(quick bool) (all []string) {
	if quick {
		all = append(all, r.quick.get(quickTimeout, r.probeAny)...)
	} else {
		all = append(all, r.thorough.get(adminTimeout, r.probeAll)...)
	}
	if _, err := r.Cluster.Silent(); err != nil && len(all) == 0 {
		all = append(all, "Kafka does not answer Oncegate's requests: "+err.Error())
	}
	return append(all, r.Known()...)
}

// probeAny tries the brokers until one responds. It does not wait for one that hangs.
func (r *Running) probeAny(ctx context.Context) []string {
	var addrs []string
	for _, b := range r.Cluster.Brokers() {
		addrs = append(addrs, b.Addr)
	}
	if len(addrs) == 0 {
		addrs = r.Bootstrap
	}
	conn, _, err := upstream.First(ctx, addrs, 0, func(ctx context.Context, addr string) (net.Conn, error) {
		_, err := r.Dialer.Greet(ctx, addr)
		return greeted{}, err
	})
	if err == nil {
		conn.Close()
		return nil
	}
	if end, _ := ctx.Deadline(); !time.Now().Before(end) {
		return []string{fmt.Sprintf("the broker at %s has not answered in time; 'oncegate check --strict' waits longer", addrs[0])}
	}
	reason, _, _ := strings.Cut(err.Error(), "\n") // a problem has one line
	return []string{"no broker can be reached, so nothing can be produced: " + reason}
}

// greeted stands for the connection that Greet has closed.
type greeted struct{ net.Conn }

func (greeted) Close() error { return nil }

// probeAll tries each broker, with Oncegate's login if it has one. It also tries the registry.
func (r *Running) probeAll(ctx context.Context) (problems []string) {
	brokers := r.Cluster.Brokers()
	errs := make([]error, len(brokers))
	var registryErr error
	var wg sync.WaitGroup
	for i, b := range brokers {
		wg.Go(func() { errs[i] = r.reach(ctx, b.Addr) })
	}
	if r.Registry != nil {
		wg.Go(func() { registryErr = r.Registry.Check(ctx) })
	}
	if len(brokers) == 0 {
		problems = r.probeAny(ctx)
	}
	wg.Wait()
	for i, b := range brokers {
		if errs[i] != nil {
			problems = append(problems, fmt.Sprintf("broker %d can't be reached, so nothing can be produced to its partitions: %v", b.ID, errs[i]))
		}
	}
	if registryErr != nil {
		problems = append(problems, fmt.Sprintf("messages with a schema that is not known yet get errors: %v", registryErr))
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

// Problems asks the Oncegate at an ADMIN_ADDRESS what keeps producers from writing.
func Problems(ctx context.Context, admin string, quick bool) ([]string, error) {
	path, timeout := problemsPath, 3*adminTimeout // another probe may be running
	if quick {
		path, timeout = path+"?quick", 2*quickTimeout
	}
	resp, text, err := getAdmin(ctx, admin, path, timeout)
	switch {
	case err != nil:
		return nil, err
	case resp.StatusCode == http.StatusOK:
		return nil, nil
	case resp.StatusCode == http.StatusServiceUnavailable:
		return strings.Split(strings.TrimSpace(text), "\n"), nil
	}
	return nil, fmt.Errorf("%s has answered %s", admin, resp.Status)
}
