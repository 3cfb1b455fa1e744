package telemetry

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

// Only programs in the same pod can stop Oncegate.
func TestQuit(t *testing.T) {
	quits := 0
	h := QuitHandler(func() { quits++ })
	ask := func(method, from, host, origin string) int {
		r := httptest.NewRequestWithContext(t.Context(), method, "/quitquitquit", nil)
		r.RemoteAddr, r.Host = from, host
		if origin != "" {
			r.Header.Set("Origin", origin)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Code
	}
	for _, c := range []struct {
		method, from, host, origin string
		code                       int
	}{
		{"POST", "127.0.0.6:4567", "127.0.0.1:9192", "", http.StatusForbidden}, // another pod, by Istio's Envoy
		{"POST", "10.1.2.3:4567", "127.0.0.1:9192", "", http.StatusForbidden},
		{"POST", "[::ffff:10.1.2.3]:4567", "127.0.0.1:9192", "", http.StatusForbidden},
		{"POST", "@", "127.0.0.1:9192", "", http.StatusForbidden},
		{"POST", "127.0.0.1:4567", "evil.example:9192", "", http.StatusForbidden},
		{"POST", "127.0.0.1:4567", "10.1.2.3", "", http.StatusForbidden},
		{"POST", "127.0.0.1:4567", "", "", http.StatusForbidden},
		{"POST", "127.0.0.1:4567", "127.0.0.1:9192", "http://evil.example", http.StatusForbidden},
		{"POST", "127.0.0.1:4567", "127.0.0.1:9192", "null", http.StatusForbidden},
		{"GET", "127.0.0.1:4567", "127.0.0.1:9192", "", http.StatusMethodNotAllowed},
	} {
		if code := ask(c.method, c.from, c.host, c.origin); code != c.code || quits != 0 {
			t.Errorf("%+v: %d", c, code)
		}
	}
	for from, host := range map[string]string{"127.0.0.1:4567": "127.0.0.1:9192", "[::1]:4567": "[::1]:9192", "[::ffff:127.0.0.1]:4567": "localhost"} {
		quits = 0
		if code := ask("POST", from, host, ""); code != http.StatusOK || quits != 1 {
			t.Errorf("from %s to %s: %d, %d times", from, host, code, quits)
		}
	}
}

// The admin address shows things, but nothing can be changed there.
func TestAdminOnlyTells(t *testing.T) {
	r := newRig(t)
	w := httptest.NewRecorder()
	q := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/quitquitquit", nil)
	q.RemoteAddr = "127.0.0.1:4567"
	r.server.ServeHTTP(w, q)
	if w.Code != http.StatusNotFound {
		t.Errorf("POST /quitquitquit: %d", w.Code)
	}
}

// Callers that never read their answers can't keep out Kubernetes' probes: only a few of them
// are connected at a time.
func TestSlowReaders(t *testing.T) {
	t.Parallel()
	var answering, most atomic.Int32
	mux := http.NewServeMux()
	mux.HandleFunc("/long", func(w http.ResponseWriter, _ *http.Request) {
		most.Store(max(most.Load(), answering.Add(1)))
		defer answering.Add(-1)
		for text := make([]byte, 1<<16); ; {
			if _, err := w.Write(text); err != nil {
				return
			}
		}
	})
	mux.HandleFunc("/probe", func(http.ResponseWriter, *http.Request) {})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := httpServer(mux)
	served := make(chan error, 1)
	go func() { served <- s.Serve(listener) }()
	defer func() {
		s.Close()
		<-served
	}()
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for range 200 {
		c, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		fmt.Fprint(c, "GET /long HTTP/1.1\r\nHost: x\r\n\r\n")
		answer, err := client.Get("http://" + listener.Addr().String() + "/probe")
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
	}
	if n := most.Load(); n < 20 || n > 40 { // some are still leaving
		t.Errorf("%d were answered at a time", n)
	}
	if s.ReadTimeout == 0 || s.WriteTimeout == 0 || s.IdleTimeout == 0 {
		t.Error("a timeout is missing")
	}
}
