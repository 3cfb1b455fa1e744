package endpoint

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// hangsAfter is longer than a healthy broker needs for a connection, a login and one request.
	hangsAfter = 1500 * time.Millisecond
	// staleAfter is how long an unanswered probe still counts if nobody calls Hangs.
	staleAfter = 3 * time.Second
)

// probe finds out whether a slow broker hangs, or only waits for its replicas.
type probe struct {
	mu       sync.Mutex
	running  bool
	since    time.Time // when the first unanswered probe began
	lastCall time.Time // when Hangs was last called
}

// Hangs reports whether the broker does not even answer a request on a new connection. It sends that
// request in the background and does not wait, so the caller has to call it repeatedly.
func (e *Endpoint) Hangs(ctx context.Context) bool {
	p, now := &e.probe, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.running {
		if p.since.IsZero() || now.Sub(p.lastCall) > staleAfter {
			p.since = now
		}
		p.running = true
		go e.runProbe(ctx, now)
	}
	p.lastCall = now
	return now.Sub(p.since) >= hangsAfter
}

func (e *Endpoint) runProbe(ctx context.Context, began time.Time) {
	answered := e.answersApiVersions(ctx)
	p := &e.probe
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = false
	if answered || time.Since(began) < hangsAfter { // a quick failure is no hang
		p.since = time.Time{}
	}
}

// answersApiVersions reports whether the broker answers ApiVersions, which needs no login.
func (e *Endpoint) answersApiVersions(ctx context.Context) bool {
	conn, _, err := e.Dial(ctx)
	if err != nil {
		return false
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	request := kmsg.NewRequestFormatter(kmsg.FormatterClientID("oncegate")).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)
	if _, err := conn.Write(request); err != nil {
		return false
	}
	_, err = conn.Read(make([]byte, 4<<10))
	return err == nil
}
