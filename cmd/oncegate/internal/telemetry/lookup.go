package telemetry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/lookup"
)

const messagePath, idPath = "/api/message", "/api/id"

// Limits of the lookup.
const (
	maxValueBytes = 2 << 20
	// The calls share lookupBytes. Each takes the size of its body, and at least callBytes. The others wait.
	lookupBytes = 4 << 20
	callBytes   = 128 << 10
	lookupTime  = 4 * time.Second // below the server's ReadTimeout, which also ends a call
)

// lookupHandler serves the questions of programs about their messages.
type lookupHandler struct {
	*status
	room *semaphore.Weighted

	mu       sync.Mutex // guards what follows
	lookedAt time.Time
	losses   []sign // the current ones about logs that have gone back
}

// ServeLookup lets callers ask what became of a message. With local, only those on this machine may.
func (s *Server) ServeLookup(local bool) {
	l := &lookupHandler{status: s.status, room: semaphore.NewWeighted(lookupBytes)}
	g := guard{local: local, what: "the lookup answers", setting: "LOOKUP"}
	s.mux.Handle("POST "+messagePath, g.protect(l.serve(readMessage)))
	s.mux.Handle("GET "+idPath, g.protect(l.serve(readID)))
	s.mux.Handle("GET /api/waiting", g.protect(l.serveWaiting))
	s.lookupGuard.Store(&g)
}

// serve returns a handler for the questions that read gets from a request.
func (l *lookupHandler) serve(read func(*http.Request) (lookup.Question, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		refuse := func(status int, err error) {
			if status == http.StatusServiceUnavailable {
				l.lookups.add(failedLookup)
			} else {
				l.lookups.add(invalidLookup)
			}
			fail(w, status, err)
		}
		ctx, cancel := context.WithTimeout(r.Context(), lookupTime)
		defer cancel()
		size := min(max(r.ContentLength, callBytes), maxValueBytes)
		if r.ContentLength < 0 {
			size = maxValueBytes
		}
		if l.room.Acquire(ctx, size) != nil {
			refuse(http.StatusServiceUnavailable, errors.New("too many questions at once"))
			return
		}
		defer l.room.Release(size)
		r.Body = http.MaxBytesReader(w, r.Body, maxValueBytes)
		q, err := read(r)
		if _, isLarge := errors.AsType[*http.MaxBytesError](err); isLarge {
			refuse(http.StatusRequestEntityTooLarge, fmt.Errorf("the value has more than %d bytes", maxValueBytes))
			return
		} else if err != nil {
			refuse(http.StatusBadRequest, err)
			return
		}
		switch answer, err := l.answer(ctx, q); {
		case errors.Is(err, lookup.ErrInvalid):
			refuse(http.StatusBadRequest, err)
		case err != nil:
			refuse(http.StatusServiceUnavailable, err)
		default:
			l.lookups.add(answer.Result)
			respond(w, http.StatusOK, answer)
		}
	}
}

func (l *lookupHandler) answer(ctx context.Context, q lookup.Question) (lookup.Answer, error) {
	if l.hasGoneBack(q.Topic) {
		return lookup.Answer{}, errors.New("the topic's log has gone back, so a known id may have no message; see " + notice.LossGuide)
	}
	return l.proxy.LookUp(ctx, q)
}

// hasGoneBack reports whether the page says that Kafka has lost messages of a topic.
func (l *lookupHandler) hasGoneBack(topic string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.lookedAt) > snapshotFor {
		l.lookedAt = time.Now()
		l.losses = slices.DeleteFunc(l.signs(l.look(nil, false, l.lookedAt)), func(s sign) bool { return !isCurrentLoss(s) })
	}
	return slices.ContainsFunc(l.losses, func(s sign) bool { return s.more || s.Topic == topic || s.Topic == shortened(topic) })
}

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the caller has gone
}

func fail(w http.ResponseWriter, status int, err error) {
	respond(w, status, map[string]string{"error": err.Error()})
}

// parameters returns a request's query, which must have a topic. An answer to a misspelt question would be about another message.
func parameters(r *http.Request, known ...string) (url.Values, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	for name, values := range query {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("unknown parameter %q; there are: %s", name, strings.Join(known, ", "))
		}
		if len(values) > 1 && name != "header" {
			return nil, fmt.Errorf("the parameter %s is given twice", name)
		}
	}
	if query.Get("topic") == "" {
		return nil, errors.New("the parameter topic is missing")
	}
	return query, nil
}

func readID(r *http.Request) (q lookup.Question, err error) {
	query, err := parameters(r, "topic", "id")
	if err == nil && query.Get("id") == "" {
		err = errors.New("the parameter id is missing")
	}
	return lookup.Question{Topic: query.Get("topic"), ID: query.Get("id")}, err
}

func readMessage(r *http.Request) (q lookup.Question, err error) {
	query, err := parameters(r, "topic", "key", "header", "timestamp", "tombstone", "own")
	if err != nil {
		return q, err
	}
	if query.Has("own") && query.Get("own") == "" {
		return q, errors.New("own: give the name of a header")
	}
	m := new(identity.Record)
	if query.Has("key") {
		m.Key = []byte(query.Get("key"))
	}
	for _, header := range query["header"] {
		name, value, hasValue := strings.Cut(header, ":")
		if !hasValue {
			return q, fmt.Errorf("header=%s: write NAME:VALUE", header)
		}
		m.Headers = append(m.Headers, identity.Header{Name: []byte(name), Value: []byte(value)})
	}
	if query.Has("timestamp") {
		if m.Timestamp, err = strconv.ParseInt(query.Get("timestamp"), 10, 64); err != nil {
			return q, errors.New("timestamp: give the milliseconds since 1970")
		}
	}
	if m.Value, err = io.ReadAll(r.Body); err != nil {
		return q, err
	}
	if query.Has("tombstone") {
		if len(m.Value) > 0 || query.Get("tombstone") != "true" {
			return q, errors.New("for a tombstone, write tombstone=true, and send no body")
		}
		m.Value = nil
	}
	return lookup.Question{Topic: query.Get("topic"), Message: m, Own: query.Get("own")}, nil
}

// serveFind gives the page's search box the command that tells the whole story of an id. It has settings in it, so it is
// a part of the page, and not of the lookup.
func (s *status) serveFind(w http.ResponseWriter, r *http.Request) {
	q, err := readID(r)
	if err != nil {
		fail(w, http.StatusBadRequest, err)
		return
	}
	var line string
	for _, state := range s.proxy.RuleStates() {
		if line == "" && match.Topics(state.Rule.Topics).Has(q.Topic) {
			line = string(s.commands().Find(s.ruleFor(state.Rule.Topics), q.Topic, q.ID))
		}
	}
	respond(w, http.StatusOK, map[string]string{"command": line})
}
