package limit

import (
	"bytes"
	"net/http"
	"sync"
)

// OneAtATime lets h build one response at a time. It is for a handler that needs much more memory
// than the size of its response, for example for compression. The response is sent afterwards, so a
// caller that doesn't read it delays nobody else.
func OneAtATime(h http.Handler) http.Handler {
	var mu sync.Mutex
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		resp := &bufferedResponse{ResponseWriter: w}
		func() {
			mu.Lock()
			defer mu.Unlock()
			if r.Context().Err() == nil { // the caller may have gone meanwhile
				h.ServeHTTP(resp, r)
			}
		}()
		w.Write(resp.body.Bytes())
	})
}

// bufferedResponse keeps the body of a response in memory.
type bufferedResponse struct {
	http.ResponseWriter
	body bytes.Buffer
}

func (g *bufferedResponse) Write(b []byte) (int, error) { return g.body.Write(b) }
