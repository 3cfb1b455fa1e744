package identity

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// slowly returns a registry that takes a time for each response. Its timeout is a minute.
func slowly(t *testing.T, delay time.Duration, handler http.HandlerFunc) *Registry {
	r, _ := handling(t, func(w http.ResponseWriter, req *http.Request) {
		select {
		case <-time.After(delay):
			handler(w, req)
		case <-req.Context().Done():
		}
	})
	return r
}

// lookAtMany reads 100 schemas in four topics at once.
func lookAtMany(t *testing.T, r *Registry) error {
	errs := make([]error, 100)
	var looking sync.WaitGroup
	for n := range errs {
		looking.Go(func() { _, errs[n] = look(t.Context(), &Reader{Registry: r, Topic: fmt.Sprint(n % 4)}, n) })
	}
	looking.Wait()
	return errors.Join(errs...)
}

func TestASlowRegistryDeliversAllReferences(t *testing.T) {
	t.Parallel()
	withReferences := func(w http.ResponseWriter, req *http.Request) {
		schema := schemaResponse{Text: plainSchema}
		for name := range strings.SplitSeq("ABCDEFGHIJ", "") {
			if strings.HasPrefix(req.URL.Path, "/subjects/"+name) {
				schema = schemaResponse{Text: record("other."+name, field("id", `"long"`))}
				break
			}
			schema.References = append(schema.References, reference{Name: "other." + name, Subject: name, Version: 1})
		}
		json.NewEncoder(w).Encode(schema)
	}
	for _, delay := range []time.Duration{0, 20 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			r := slowly(t, delay, withReferences)
			expectLook(t, r, 0, Found, 12*delay)
		})
	}
}

func TestSchemasQueueWhileTheRegistryAnswers(t *testing.T) {
	t.Parallel()
	const delay = 20 * time.Second
	synctest.Test(t, func(t *testing.T) {
		r := slowly(t, delay, known)
		if err := lookAtMany(t, r); err != nil {
			t.Fatalf("%.200v", err)
		}
		time.Sleep(time.Hour)
		lookAtMany(t, r) // all are refreshed, and a new one does not wait for that
		synctest.Wait()
		expectLook(t, r, 100, Found, delay)
	})
	synctest.Test(t, func(t *testing.T) {
		r := slowly(t, time.Hour, known)
		began := time.Now()
		if err := lookAtMany(t, r); !errors.Is(err, ErrRegistry) || time.Since(began) > 2*r.timeout {
			t.Errorf("a silent registry, after %v: %.200v", time.Since(began), err)
		}
	})
}
