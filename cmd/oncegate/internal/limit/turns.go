package limit

import (
	"bytes"
	"net/http"
	"sync"
)

// OneAtATime lets h make one answer at a time. It is for a handler that needs much more memory than
// its answer takes, as for compression. The answer is sent afterwards, so a caller that doesn't read
// it delays nobody else.
func OneAtATime(h http.Handler) http.Handler {
	var turn sync.Mutex
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := &gathered{ResponseWriter: w}
		func() {
			turn.Lock()
			defer turn.Unlock()
			if r.Context().Err() == nil { // the caller may have gone meanwhile
				h.ServeHTTP(answer, r)
			}
		}()
		w.Write(answer.body.Bytes())
	})
}

// gathered keeps the body of an answer in memory.
type gathered struct {
	http.ResponseWriter
	body bytes.Buffer
}

func (g *gathered) Write(b []byte) (int, error) { return g.body.Write(b) }
