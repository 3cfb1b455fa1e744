package telemetry

import (
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// A Kafka client that connects to the admin address is disconnected at once. The log says which
// address it should use. HTTP still works.
func TestKafkaOnAdminAddress(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	core, logged := observer.New(zap.InfoLevel)
	s := httpServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	served := make(chan error, 1)
	go func() { served <- s.Serve(onlyHTTP(l, "ADMIN_ADDRESS", zap.New(core))) }()
	defer func() {
		s.Close()
		<-served
	}()
	kafka := kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)
	for name, first := range map[string][]byte{"Kafka": kafka, "Kafka over TLS": {22, 3, 1, 0, 5, 1, 0, 0, 1, 3}} {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(s.ReadTimeout / 2)) // the server alone would wait for all of it
		if _, err := c.Write(first); err != nil {
			t.Fatal(err)
		}
		if answer, err := io.ReadAll(c); len(answer) > 0 || err != nil {
			t.Errorf("%s: got %q, %v", name, answer, err)
		}
	}
	if n := logged.FilterMessageSnippet("Kafka clients connect to LISTEN_ADDRESS").Len(); n != 2 {
		t.Errorf("%d of 2 connections are logged: %v", n, logged.All())
	}
	for range 10 { // a client doesn't give up
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.Write(kafka)
		io.ReadAll(c)
	}
	if n := logged.Len(); n != 5 {
		t.Errorf("%d lines are logged, not 5", n)
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := client.Get("http://" + l.Addr().String())
	if err != nil || r.StatusCode != http.StatusTeapot {
		t.Fatalf("HTTP: %v, %v", r, err)
	}
	r.Body.Close()
}
