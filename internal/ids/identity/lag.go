package identity

import (
	"context"
	"maps"
	"time"
)

// A producer registers a schema with the registry's leader, and uses its id at once. The other servers learn of it a
// moment later. So one server's "unknown" proves nothing for a new id.

// lagPauses are the pauses before an unknown id is requested again. Together they are shorter than the time for which
// a rule with observe waits.
var lagPauses = [...]time.Duration{100 * time.Millisecond, 200 * time.Millisecond, 400 * time.Millisecond}

const (
	// After a wait in vain, a topic's requests don't wait for this long. So garbage does not stall its producers.
	impatientFor = 10 * time.Second
	// A server that has failed is not asked for a second opinion for this long. It may hang.
	avoidedFor = time.Minute
	// minUnknownTTL is how long an id counts as unknown at first. The time grows with its age, up to unknownTTL.
	minUnknownTTL = 250 * time.Millisecond
)

// mayBeLate reports whether the schema may only be missing because a server is behind.
func (got loaded) mayBeLate() bool { return got.why == UnknownSchema || got.why == HiddenSchema }

// noteResult records whether a request has failed.
func (s *server) noteResult(err error) {
	until := int64(0)
	if err != nil {
		until = time.Now().Add(avoidedFor).UnixNano()
	}
	s.avoidedUntil.Store(until)
}

// askOthers asks the servers besides asked for a schema. ok is false if none has it.
func (r *Registry) askOthers(id schemaID, asked *server) (got loaded, ok bool) {
	for i, s := range r.servers {
		if s == asked || time.Now().UnixNano() < s.avoidedUntil.Load() {
			continue
		}
		err := r.requestFrom(r.ctx, s, func(ctx context.Context, s *server) (err error) {
			got, err = loadFrom(ctx, s, id, r.largeTurns)
			return err
		})
		if err == nil && got.bytes > 0 {
			r.prefer(i)
			return got, true
		}
	}
	return loaded{}, false
}

// loadNew is like load, but waits a moment for a schema that no server has yet.
func (r *Registry) loadNew(id schemaID, q *queue) (loaded, error) {
	got, err := r.load(id, q)
	if err != nil || !got.mayBeLate() || id.kind == inReserve {
		return got, err
	}
	for i, pause := range lagPauses {
		if r.isImpatient(id.topic) {
			return got, nil
		}
		select {
		case <-time.After(pause):
		case <-r.ctx.Done():
			return got, nil
		}
		got, err = r.load(id, q)
		if err != nil || !got.mayBeLate() {
			return got, err
		}
		got.again = i + 1
	}
	r.noteWaitInVain(id.topic)
	return got, nil
}

func (r *Registry) isImpatient(topic string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.impatient[topic])
}

func (r *Registry) noteWaitInVain(topic string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(r.impatient, func(_ string, until time.Time) bool { return until.Before(now) })
	r.impatient[topic] = now.Add(impatientFor)
}
