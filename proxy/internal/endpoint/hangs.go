package endpoint

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// hangsAfter is more than it takes to connect, log in and ask.
	hangsAfter = 1500 * time.Millisecond
	// staleAfter is how long a missing answer counts while nobody calls Hangs.
	staleAfter = 3 * time.Second
)

// pulse tells a broker that hangs from one that waits for its replicas.
type pulse struct {
	mu     sync.Mutex
	asking bool
	since  time.Time // when the first question without an answer was asked
	wanted time.Time // when Hangs was last called
}

// Hangs reports whether the broker leaves even a question over a new connection unanswered. It does not wait
// for that question, so the caller has to call it again and again.
func (e *Endpoint) Hangs(ctx context.Context) bool {
	p, now := &e.pulse, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.asking {
		if p.since.IsZero() || now.Sub(p.wanted) > staleAfter {
			p.since = now
		}
		p.asking = true
		go e.takePulse(ctx, now)
	}
	p.wanted = now
	return now.Sub(p.since) >= hangsAfter
}

func (e *Endpoint) takePulse(ctx context.Context, began time.Time) {
	answered := e.answers(ctx)
	p := &e.pulse
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asking = false
	if answered || time.Since(began) < hangsAfter { // a quick failure is no hang
		p.since = time.Time{}
	}
}

// answers reports whether the broker answers ApiVersions, which needs no login.
func (e *Endpoint) answers(ctx context.Context) bool {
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
