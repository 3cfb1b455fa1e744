package filling

import (
	"context"
	"sync"

	"github.com/oncegate/oncegate/internal/ids/filling/pace"
)

// queue makes topics wait for something scarce, such as the connections to a broker. The zero value is ready for use.
type queue struct {
	mu   sync.Mutex
	line pace.Line
}

// ticket gives a topic its position in a queue.
type ticket struct {
	since   int64
	awaited <-chan struct{} // closed once a write waits for the topic
	onWait  func()          // called if no place is free; it may be nil
}

// enter waits for one of so many places; see pace.Line. Unless it fails, the caller must call leave.
func (q *queue) enter(ctx context.Context, places int, t ticket) (leave func(), err error) {
	change := func(f func()) {
		q.mu.Lock()
		defer q.mu.Unlock()
		f()
		if next := q.line.Next(places); next != nil {
			next.Admit()
		}
	}
	admitted := make(chan struct{})
	w := &pace.Waiter{Since: t.since, IsInHurry: isClosed(t.awaited), Admit: func() { close(admitted) }}
	leave = func() { change(func() { q.line.Leave(w) }) }
	change(func() { q.line.Join(w) })
	if isClosed(admitted) {
		return leave, nil
	}
	if t.onWait != nil {
		t.onWait()
	}
	for {
		select {
		case <-admitted:
			return leave, nil
		case <-t.awaited:
			t.awaited = nil
			change(func() { w.IsInHurry = true })
		case <-ctx.Done():
			leave()
			return nil, context.Cause(ctx)
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
