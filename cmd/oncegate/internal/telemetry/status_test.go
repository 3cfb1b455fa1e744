package telemetry

import (
	"bufio"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/raw"
)

// newPage is a rig with a status page.
func newPage(t *testing.T, change ...func(*proxy.Config)) *rig {
	t.Helper()
	r := newRig(t, change...)
	t.Cleanup(r.server.ShowStatus(false))
	return r
}

func (r *rig) state(query string) (s State) {
	r.t.Helper()
	time.Sleep(snapshotFor) // until then, the page shows the old list
	code, body := r.get("/api/state?" + query)
	if code != http.StatusOK {
		r.t.Fatalf("/api/state: %d %s", code, body)
	}
	if err := json.Unmarshal([]byte(body), &s); err != nil {
		r.t.Fatal(err)
	}
	return s
}

// The page shows which client writes to which partition, what it is promised, and each duplicate
// that was stopped.
func TestState(t *testing.T) {
	t.Parallel()
	r := newPage(t, func(c *proxy.Config) { c.GiveUp = time.Hour }) // the last request stays in flight
	ledger, mail, clicks := r.dial("ledger"), r.dial("mail"), r.dial("clicks")
	pid := r.producerID(ledger)
	for first := range int32(3) {
		r.produce(ledger, batch(pid, first, "a"))
	}
	r.produce(ledger, batch(pid, 1, "a")) // a retry
	three := batch(-1, 0, "a")
	three.Values = append(three.Values, []byte("b"), []byte("c"))
	r.produce(mail, three)
	acks0 := raw.Request(batch(-1, 0, "a"))
	acks0.Acks = 0
	if _, err := clicks.Send(acks0); err != nil {
		t.Fatal(err)
	}
	r.eventually("all are counted", func() bool { return r.value(`oncegate_batches_total{result="unprotected"}`) == 1 })
	release := r.hold()
	defer release()
	r.send(ledger, batch(pid, 3, "b"))
	r.eventually("one is in flight", func() bool { return r.value("oncegate_in_flight_requests") == 1 })

	s := r.state("")
	for i := range s.Producers {
		if p := &s.Producers[i]; p.Last != nil {
			if time.Since(*p.Last) > time.Minute {
				t.Errorf("%s was last active at %v", p.ClientID, p.Last)
			}
			p.Last = nil
		}
	}
	want := []Producer{ // the least protected first
		{ClientID: "clicks", Host: "loopback", Connected: true, Partition: -1, Promise: "none", Why: "wants no answer (acks=0)"},
		{ClientID: "mail", Host: "loopback", Connected: true, Topic: topic, Stored: 1, Promise: "retry_once", Why: "sends no producer id, so Oncegate adds one"},
		{ClientID: "ledger", Host: "loopback", Connected: true, Topic: topic, Stored: 3, InFlight: 1, Promise: "once", Why: "sends a producer id"},
	}
	if !slices.Equal(s.Producers, want) || s.Matching != 3 || s.Known != 3 {
		t.Errorf("%d of %d producers: %+v", s.Matching, s.Known, s.Producers)
	}
	if len(s.Notices) != 1 || !strings.Contains(s.Notices[0].Remedy, "acks=all") || !slices.Equal(s.Notices[0].For, []Subject{{ClientID: "clicks"}}) {
		t.Errorf("notices: %+v", s.Notices)
	}
	if len(s.Stopped) != 1 {
		t.Fatalf("stopped duplicates: %+v", s.Stopped)
	}
	if one := s.Stopped[0]; one.ClientID != "ledger" || one.Topic != topic || one.Offset != 1 || one.How != "answered" {
		t.Errorf("the duplicate is told as %+v", one)
	}
	if len(s.Brokers) != 1 || s.Brokers[0].Trouble != "" || s.Brokers[0].Address != r.broker.ListenAddrs()[0] {
		t.Errorf("brokers: %+v", s.Brokers)
	}
	if s.Version != "1.2.3" || s.NotReady != "" || s.Bootstrap != r.proxy.Addr().String() {
		t.Errorf("version %q, not ready %q, bootstrap %q", s.Version, s.NotReady, s.Bootstrap)
	}

	// The totals are those of /metrics.
	for series, told := range map[string]uint64{
		`oncegate_rescues_total{how="retry"}`:          s.Totals.RetriesAnswered,
		`oncegate_rescues_total{how="sent_again"}`:     s.Totals.SentAgain,
		`oncegate_batches_total{result="unprotected"}`: s.Totals.BatchesUnprotected,
		`oncegate_records_protected_total`:             s.Totals.RecordsProtected,
	} {
		if v := r.value(series); v != float64(told) {
			t.Errorf("%s is %v, and the page tells %d", series, v, told)
		}
	}
	if s.Totals.DuplicatesStopped != 0 || s.Totals.Messages.Idempotent != 1 || s.Totals.RetriesAnswered != 1 || s.Totals.RecordsProtected != 7 || s.Totals.Latency == nil {
		t.Errorf("totals: %+v", s.Totals)
	}

	ledger.Close()
	r.eventually("a client that has gone is shown so", func() bool {
		s := r.state("q=LEDGER")
		return s.Matching == 1 && s.Known == 3 && !s.Producers[0].Connected && s.Producers[0].ClientID == "ledger"
	})
}

// The page shows the host that is advertised to clients, not the one that Oncegate listens on.
func TestBootstrapIsWhatClientsUse(t *testing.T) {
	t.Parallel()
	r := newPage(t, func(c *proxy.Config) { c.Listen, c.AdvertisedHost = "0.0.0.0:0", "kafka.example" })
	host, port, err := net.SplitHostPort(r.state("").Bootstrap)
	if _, listening, _ := net.SplitHostPort(r.proxy.Addr().String()); host != "kafka.example" || port != listening || err != nil {
		t.Errorf("clients are told to use %s:%s: %v", host, port, err)
	}
}

// A batch whose answer was lost shows up when Oncegate has sent it again.
func TestStateTellsWhatWasSentAgain(t *testing.T) {
	t.Parallel()
	r := newPage(t)
	c := r.dial("mail")
	r.produce(c, batch(-1, 0, "a"))
	r.hangUp(1)
	r.produce(c, batch(-1, 0, "b"))
	s := r.state("")
	if len(s.Stopped) != 1 || s.Stopped[0].How != "sent_again" || s.Stopped[0].Topic != topic || s.Totals.SentAgain != 1 {
		t.Errorf("told are %+v, %+v", s.Stopped, s.Totals)
	}
}

// Producers are searched, sorted and limited by the server.
func TestQuestions(t *testing.T) {
	old, young := time.Unix(1, 0), time.Unix(2, 0)
	all := []proxy.ProducerState{
		{ClientID: "b", Topic: "x", Partition: 1, Stored: 5, Used: old, Promise: proxy.StoredOnce},
		{ClientID: "a", Topic: "y", Partition: 10, InFlight: 1, Used: young, Promise: proxy.StoredOnce},
		{ClientID: "a", Topic: "y", Partition: 9, Used: old, Promise: proxy.StoredOnce},
		{ClientID: "Clicks", Host: "10.0.0.7", Partition: -1, Promise: proxy.Nothing, Why: "wants no answer (acks=0)"},
	}
	for query, want := range map[string]string{
		"":                   "Clicks/-1 a/9 a/10 b/1",
		"sort=nonsense":      "Clicks/-1 a/9 a/10 b/1",
		"sort=-promise":      "a/9 a/10 b/1 Clicks/-1",
		"sort=client":        "Clicks/-1 a/9 a/10 b/1",
		"sort=-client":       "b/1 a/9 a/10 Clicks/-1",
		"sort=topic":         "Clicks/-1 b/1 a/9 a/10",
		"sort=-window":       "a/10 b/1 Clicks/-1 a/9",
		"sort=-last":         "a/10 a/9 b/1 Clicks/-1",
		"sort=-last&limit=1": "a/10",
		"limit=0":            "",
		"q=clicks":           "Clicks/-1",
		"q=10.0.0+acks":      "Clicks/-1",
		"q=y+b":              "",
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?"+query, nil)
		q := parseQuery(r.URL.Query())
		list, _ := q.run(all, producerOf)
		var got []string
		for _, p := range list {
			text, _ := json.Marshal(p.Partition)
			got = append(got, p.ClientID+"/"+string(text))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: %v, not %s", query, got, want)
		}
	}
	many := make([]proxy.ProducerState, 2*maxProducers)
	for limit, want := range map[string]int{"": defaultProducers, "-1": defaultProducers, "x": defaultProducers, "100000": maxProducers} {
		q := parseQuery(map[string][]string{"limit": {limit}})
		if list, matching := q.run(many, producerOf); len(list) != want || matching != len(many) {
			t.Errorf("limit=%s: %d of %d", limit, len(list), matching)
		}
	}
}

// The history covers 15 minutes. It computes the latency as Prometheus does.
func TestHistory(t *testing.T) {
	var h history
	var s sample
	for range 3 * maxSamples {
		h.add(s)
		s.stopped++
		s.protected += 10
		s.timed += 100
		for i := range s.upTo {
			s.upTo[i] += 50 // half of them take at most 10 µs
			if i >= 2 {
				s.upTo[i] += 50 // and the others up to 50
			}
		}
	}
	told, latency := h.read(s)
	if n := time.Duration(len(told.DuplicatesStopped)) * sampleEach; n != 15*time.Minute {
		t.Errorf("it covers %v", n)
	}
	if told.DuplicatesStopped[0] != 1 || told.RecordsProtected[0] != 10 || *told.Latency[0] != 10e-6 {
		t.Errorf("the first step: %d, %d, %v", told.DuplicatesStopped[0], told.RecordsProtected[0], *told.Latency[0])
	}
	if latency.Median != 10e-6 || latency.P99 != 49.5e-6 {
		t.Errorf("latency: %+v", latency)
	}
	h = history{}
	h.add(s)
	h.add(s)
	if told, latency := h.read(s); latency != nil || told.Latency[0] != nil {
		t.Errorf("without a request the latency is %v, %v", latency, told.Latency)
	}
}

// Only callers on this machine see the page, unless everyone may.
func TestPageIsLocal(t *testing.T) {
	open, closed := newPage(t), newRig(t)
	t.Cleanup(closed.server.ShowStatus(true))
	ask := func(r *rig, path, from, host string) *httptest.ResponseRecorder {
		q := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
		q.RemoteAddr, q.Host = from, host
		w := httptest.NewRecorder()
		r.server.ServeHTTP(w, q)
		return w
	}
	for _, path := range []string{"/", "/status.css", "/status.js", "/lookup.js", "/unseen.html", "/api/state", "/api/conflicts"} {
		for _, c := range []struct {
			from, host string
			local      bool
		}{
			{"127.0.0.1:4567", "localhost:9191", true}, // kubectl port-forward too
			{"[::1]:4567", "[::1]:9191", true},
			{"10.1.2.3:4567", "10.1.2.4:9191", false},
			{"127.0.0.6:4567", "10.1.2.4:9191", false},     // another pod, by Istio's Envoy
			{"127.0.0.1:4567", "evil.example:9191", false}, // a web page whose host name leads here
		} {
			if w := ask(closed, path, c.from, c.host); (w.Code == http.StatusOK) != c.local || !c.local && w.Code != http.StatusForbidden {
				t.Errorf("%s from %s to %s: %d", path, c.from, c.host, w.Code)
			}
			if w := ask(open, path, c.from, c.host); w.Code != http.StatusOK || w.Header().Get("Content-Security-Policy") == "" {
				t.Errorf("%s from %s to %s, shown to all: %d", path, c.from, c.host, w.Code)
			}
		}
	}
	if w := ask(closed, "/readyz", "10.1.2.3:4567", "10.1.2.4:9191"); w.Code == http.StatusForbidden {
		t.Error("probes are refused")
	}
	off := newRig(t)
	if w := ask(off, "/", "127.0.0.1:4567", "localhost"); w.Code != http.StatusNotFound {
		t.Errorf("the page that is switched off: %d", w.Code)
	}
}

// Web pages of other sites can neither use up the event streams nor keep Oncegate busy. Links to
// the page work.
func TestPagesOfOtherSites(t *testing.T) {
	r := newRig(t)
	t.Cleanup(r.server.ShowStatus(true))
	for _, c := range []struct {
		site, mode, dest string
		code             int
	}{
		{"same-origin", "cors", "empty", http.StatusOK},
		{"none", "navigate", "document", http.StatusOK},
		{"cross-site", "navigate", "document", http.StatusOK},
		{"cross-site", "no-cors", "empty", http.StatusForbidden},
		{"cross-site", "navigate", "iframe", http.StatusForbidden},
		{"same-site", "no-cors", "image", http.StatusForbidden}, // another port of localhost
	} {
		q := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api/state", nil)
		q.RemoteAddr, q.Host = "127.0.0.1:4567", "localhost:9191"
		q.Header = http.Header{"Sec-Fetch-Site": {c.site}, "Sec-Fetch-Mode": {c.mode}, "Sec-Fetch-Dest": {c.dest}}
		w := httptest.NewRecorder()
		if r.server.ServeHTTP(w, q); w.Code != c.code {
			t.Errorf("%s %s for a %s: %d", c.site, c.mode, c.dest, w.Code)
		}
	}
}

// Each word of a search is compared with each producer. So only the first words count.
func TestLongSearch(t *testing.T) {
	q := parseQuery(map[string][]string{"q": {strings.Repeat("d ", 4000)}})
	if len(q.words) != maxWords {
		t.Errorf("the search has %d words, want %d", len(q.words), maxWords)
	}
}

// Event streams last longer than the server's timeouts. Their number is limited, and all of them
// end with the page.
func TestEvents(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	stop := r.server.ShowStatus(true)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := httpServer(r.server)
	server.ReadTimeout, server.WriteTimeout = time.Second, time.Second
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	defer func() {
		server.Close()
		<-served
	}()
	url := "http://" + listener.Addr().String() + "/api/events?q=nobody"
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	client := http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	open := func() *http.Response {
		q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := client.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
	var streams []*bufio.Scanner
	began := time.Now()
	for range maxStreams {
		answer := open()
		defer answer.Body.Close()
		if kind := answer.Header.Get("Content-Type"); answer.StatusCode != http.StatusOK || kind != "text/event-stream" {
			t.Fatalf("%d, %s", answer.StatusCode, kind)
		}
		lines := bufio.NewScanner(answer.Body)
		lines.Buffer(nil, 1<<20)
		streams = append(streams, lines)
	}
	refused := open()
	refused.Body.Close()
	if refused.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("one stream too many: %d", refused.StatusCode)
	}
	for range 3 {
		streams[0].Scan()
		text, ok := strings.CutPrefix(streams[0].Text(), "data: ")
		var s State
		if err := json.Unmarshal([]byte(text), &s); !ok || err != nil || s.Producers == nil {
			t.Fatalf("an event is %q: %v", streams[0].Text(), err)
		}
		streams[0].Scan()
	}
	if took := time.Since(began); took < 2*eventEach {
		t.Errorf("three events came within %v", took)
	}
	stop()
	for i, lines := range streams {
		for lines.Scan() {
		}
		if err := lines.Err(); err != nil {
			t.Errorf("stream %d: %v", i, err)
		}
	}
}

// stuck is the connection of a client that reads nothing.
type stuck struct {
	*httptest.ResponseRecorder
	net.Conn
}

func (s stuck) Write(b []byte) (int, error)         { return s.Conn.Write(b) }
func (s stuck) SetWriteDeadline(at time.Time) error { return s.Conn.SetWriteDeadline(at) }

// A client that reads nothing delays nobody, and its stream ends.
func TestEventsThatNobodyReads(t *testing.T) {
	t.Parallel()
	r := newPage(t)
	here, there := net.Pipe()
	defer here.Close()
	defer there.Close()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r.server.ServeHTTP(stuck{httptest.NewRecorder(), here}, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api/events", nil))
	}()
	r.state("")
	select {
	case <-ended:
		t.Error("it did not wait for the client")
	default:
	}
	select {
	case <-ended:
	case <-time.After(2 * readWithin):
		t.Error("the stream does not end")
	}
}
