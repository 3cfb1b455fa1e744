package limit

import (
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// deaf is a caller that reads its answer only when all others have theirs.
type deaf struct {
	*httptest.ResponseRecorder
	all *sync.WaitGroup
}

func (d deaf) Write(b []byte) (int, error) {
	d.all.Done()
	d.all.Wait()
	return d.ResponseRecorder.Write(b)
}

func TestOneAtATime(t *testing.T) {
	t.Parallel()
	var inside atomic.Int32
	h := OneAtATime(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if inside.Add(1) > 1 {
			t.Error("two answers are made at once")
		}
		defer inside.Add(-1)
		runtime.Gosched()
		w.WriteHeader(http.StatusTeapot)
		io.WriteString(w, "tea")
	}))
	const callers = 20
	var writing, done sync.WaitGroup
	writing.Add(callers)
	for range callers {
		done.Go(func() {
			w := deaf{httptest.NewRecorder(), &writing}
			h.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			if w.Code != http.StatusTeapot || w.Body.String() != "tea" {
				t.Errorf("the answer is %d %q", w.Code, w.Body)
			}
		})
	}
	done.Wait()
}
