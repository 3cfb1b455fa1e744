package inbox

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"time"
)

// Store is a rule's entry in the shared store. It only saves reading, so it may be lost at any time.
type Store interface {
	// Get returns "" if there is none.
	Get(ctx context.Context) (string, error)
	// Swap sets the entry to value if it equals old or is missing, and returns old. Otherwise it returns the entry.
	Swap(ctx context.Context, old, value string) (was string, err error)
}

// entry is that entry, in JSON. Another layout gets another name in the store.
type entry struct {
	Beat    string `json:"beat"`    // random, so that no two are equal
	Written int64  `json:"written"` // in milliseconds, by the reader's clock
	Age     int64  `json:"age"`     // of the count at that time
	Count   *Count `json:"count"`   // null until there is one
}

// look gets the count from the store.
func (w *Watch) look(ctx context.Context) {
	if w.store == nil {
		w.lease.Alone()
		return
	}
	ctx, cancel := context.WithTimeout(ctx, Beat)
	defer cancel()
	text, err := w.store.Get(ctx)
	if err != nil {
		w.lease.Alone()
		return
	}
	w.saw(text, w.lease.Entry != "")
}

// saw takes another's entry. isRecent says that it was not there at the last beat, if it is new.
func (w *Watch) saw(text string, isRecent bool) {
	var e entry
	if !w.lease.Saw(text) || json.Unmarshal([]byte(text), &e) != nil {
		return
	}
	age := time.Duration(e.Age) * time.Millisecond
	if !isRecent { // only the clocks can tell. If they are wrong, this process just takes over
		idle := time.Since(time.UnixMilli(e.Written)).Abs()
		age += idle
		if idle > 2*Beat {
			w.lease.Abandoned()
		}
	}
	isWhole := e.Count != nil && (e.Count.Open == 0 || len(e.Count.Topics) > 0) // the alarm needs a topic
	if isWhole && w.take(*e.Count, time.Now().Add(-age)) {
		w.resumeAt = e.Count
	}
}

// publish gives the store the last count, unless another process has become the reader.
func (w *Watch) publish(ctx context.Context) {
	if w.store == nil {
		return
	}
	e := entry{Beat: rand.Text(), Written: time.Now().UnixMilli()}
	if s := w.Status(); !s.At.IsZero() {
		e.Count, e.Age = &s.Count, time.Since(s.At).Milliseconds()
	}
	text, _ := json.Marshal(e) // it has only numbers and strings
	ctx, cancel := context.WithTimeout(ctx, Beat)
	defer cancel()
	switch was, err := w.store.Swap(ctx, w.lease.Entry, string(text)); {
	case err != nil:
		w.lease.Alone()
	case was == w.lease.Entry:
		w.lease.Wrote(string(text))
	default:
		w.saw(was, false)
	}
}
