package telemetry

import (
	"cmp"
	"embed"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/oncegate/oncegate/proxy"
)

//go:embed page
var page embed.FS

// Limits of the status page.
const (
	maxStreams      = 8               // event streams that are open at the same time
	eventEach       = 2 * time.Second // on each stream
	readWithin      = 5 * time.Second // a stream ends if its client does not read an event in this time
	snapshotFor     = time.Second     // how long a list of the producers is used for all callers
	pagePolicy      = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
	localOnlyText   = "the status page is shown on this machine only: "
	localOnlyAdvice = "; in Kubernetes use kubectl port-forward, or set STATUS_PAGE=all to show it to everyone who reaches ADMIN_ADDRESS"
)

// status is the status page, and what it shows as JSON.
type status struct {
	*Server
	started time.Time
	history history
	streams chan struct{} // a semaphore, with one element for each open stream
	end     chan struct{} // closed when the page ends

	mu         sync.Mutex // guards what follows
	snapshotAt time.Time
	producers  []proxy.ProducerState
	more       bool
}

// ShowStatus serves the status page until stop is called. With local, only callers on this
// machine can see it.
func (s *Server) ShowStatus(local bool) (stop func()) {
	p := &status{Server: s, started: time.Now(), streams: make(chan struct{}, maxStreams), end: make(chan struct{})}
	for path, h := range map[string]http.HandlerFunc{
		"/{$}":        func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, page, "page/status.html") },
		"/status.css": func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, page, "page/status.css") },
		"/status.js":  func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, page, "page/status.js") },
		"/api/state":  p.serveState,
		"/api/events": p.stream,
	} {
		s.mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			if why := cmp.Or(notLocal(r), fromOtherSite(r)); local && why != "" {
				http.Error(w, localOnlyText+why+localOnlyAdvice, http.StatusForbidden)
				return
			}
			head := w.Header()
			head.Set("Content-Security-Policy", pagePolicy)
			head.Set("X-Content-Type-Options", "nosniff")
			head.Set("Referrer-Policy", "no-referrer")
			head.Set("Cache-Control", "no-store")
			h(w, r)
		})
	}
	p.history.add(takeSample(s.proxy.Stats())) // the goroutine may start after the first requests
	var sampling sync.WaitGroup
	sampling.Go(p.sample)
	return func() {
		close(p.end)
		sampling.Wait()
	}
}

// sample keeps the history, and watches the shared store.
func (s *status) sample() {
	ticker := time.NewTicker(sampleEach)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			s.history.add(takeSample(s.proxy.Stats()))
			s.warnOfStore()
		case <-s.end:
			return
		}
	}
}

// warnOfStore shows a warning for as long as the shared store can't be used.
func (s *status) warnOfStore() {
	const cause = "store is down"
	if !s.proxy.KeyStats().StoreDown {
		s.Warnings.End(cause)
		return
	}
	s.Warnings.Show(cause, Warning{
		What:   "the shared store can't be used; on topics with an enforced rule, producers get retriable errors, unless IDEMPOTENCY_STORE_DOWN=forward is set",
		Remedy: "repair the store; the log has the reason",
	})
}

// allProducers returns a recent snapshot of all producers. The caller must not change it.
func (s *status) allProducers() (all []proxy.ProducerState, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.snapshotAt) > snapshotFor {
		s.producers, s.more = s.proxy.ProducerStates()
		withdrawPromises(s.producers, s.proxy)
		s.snapshotAt = time.Now()
	}
	return s.producers, s.more
}

func (s *status) state(q producerQuery) *State {
	s.warnOfStore()
	counters, now := s.proxy.Stats(), takeSample(s.proxy.Stats())
	all, more := s.allProducers()
	rules := s.proxy.RuleStates()
	t := &State{
		Version:   s.version,
		Started:   s.started,
		Now:       time.Now(),
		NotReady:  s.notReady(),
		Bootstrap: s.proxy.Bootstrap(),
		Known:     len(all),
		Partial:   more,
		Totals: Totals{
			DuplicatesStopped:  now.stopped,
			Messages:           messagesOf(s.proxy),
			RetriesAnswered:    retriesAnswered(counters),
			SentAgain:          counters.Rescued.Load(),
			RecordsProtected:   now.protected,
			BatchesUnprotected: counters.Unprotected.Load(),
		},
		Stopped: []Stopped{},
		Brokers: []Broker{},
		Notices: s.Warnings.With(grouped(s.proxy.Notices())),
		Rules:   rulesOf(rules),
		LeftOut: leftOutOf(counters.Repeats.Last()),
	}
	t.History, t.Totals.Latency = s.history.read(now)
	t.Producers, t.Matching = q.run(all)
	pointToNotices(t.Producers, s.proxy, rules)
	for _, one := range s.proxy.Stats().Stopped.Last() {
		t.Stopped = append(t.Stopped, Stopped{
			At:        one.At,
			ClientID:  one.Client,
			Topic:     one.Topic,
			Partition: one.Partition,
			Offset:    one.Offset,
			How:       hows[one.How],
		})
	}
	if k := s.proxy.KeyStats(); k.Rules != 0 {
		t.Keys = &Keys{
			Stored:        k.Stored,
			Pending:       k.Pending,
			LeftOut:       counters.KeysLeftOut.Load(),
			WindowSeconds: k.Whole.Seconds(),
			Rebuilding:    k.Rebuilding,
			Repeated:      counters.KeysRepeated.Load(),
			StoreDown:     k.StoreDown,
		}
	}
	for _, b := range s.proxy.Brokers() {
		t.Brokers = append(t.Brokers, Broker(b))
	}
	return t
}

func (s *status) serveState(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(PrintableLines(w)).Encode(s.state(parseQuery(r.URL.Query())))
}

// stream sends the state every two seconds, until the client disconnects or reads too slowly.
func (s *status) stream(w http.ResponseWriter, r *http.Request) {
	select {
	case s.streams <- struct{}{}:
		defer func() { <-s.streams }()
	default:
		w.Header().Set("Retry-After", "10")
		http.Error(w, "too many event streams are open; ask /api/state instead", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	conn := http.NewResponseController(w)
	conn.SetReadDeadline(time.Time{}) // the server's deadline is for requests that end
	q := parseQuery(r.URL.Query())
	ticker := time.NewTicker(eventEach)
	defer ticker.Stop()
	for {
		text, err := json.Marshal(s.state(q))
		if err != nil {
			return
		}
		conn.SetWriteDeadline(time.Now().Add(readWithin))
		event := slices.Concat([]byte("data: "), escaped(text), []byte("\n\n"))
		if _, err := w.Write(event); err != nil {
			return
		}
		if err := conn.Flush(); err != nil {
			return
		}
		select {
		case <-ticker.C:
		case <-r.Context().Done():
			return
		case <-s.end:
			return
		}
	}
}
