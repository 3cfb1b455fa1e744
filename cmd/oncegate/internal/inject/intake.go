package inject

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/limit"
)

const (
	// maxReview limits the body of one review. The API server accepts objects of up to
	// 3 MiB, and a review adds little to the object.
	maxReview = 3<<20 + 64<<10
	// maxReviews limits the total size of the bodies that are held at the same time.
	maxReviews = 4 * maxReview
	// maxValues limits the memory that a review takes once it is decoded: 3 MiB can
	// hold a million empty containers. A large pod has a few thousand values.
	maxValues = 50_000
)

// intake limits the memory for reviews. Everyone in the cluster can send reviews, because the API
// server presents no client certificate. So a client that sends slowly is dropped when others need
// its memory.
type intake struct {
	bodies *limit.Pool
	one    chan struct{} // lets one review be processed at a time
}

func newIntake() *intake {
	return &intake{bodies: limit.NewPool(maxReviews), one: make(chan struct{}, 1)}
}

// take reads the body of a request and calls decide with it, for one request at
// a time.
func (i *intake) take(w http.ResponseWriter, r *http.Request, decide func(body []byte) error) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer i.bodies.Leave(r)
	body, err := i.read(w, r, func() {
		cancel()
		http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0))
	})
	if err != nil {
		return err
	}
	if n := countValues(body); n > maxValues {
		return fmt.Errorf("it has %d values, more than %d", n, maxValues)
	}
	select {
	case i.one <- struct{}{}:
		defer func() { <-i.one }()
		return decide(body)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (i *intake) read(w http.ResponseWriter, r *http.Request, drop func()) ([]byte, error) {
	from := http.MaxBytesReader(w, r.Body, maxReview)
	var body []byte
	for {
		if len(body) == cap(body) {
			// Memory is taken only for data that has arrived, not for the announced length.
			larger := make([]byte, len(body), min(max(16<<10, 2*cap(body)), maxReview+1))
			i.bodies.Take(r, cap(larger)-cap(body), drop)
			copy(larger, body)
			body = larger
		}
		n, err := from.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if err == io.EOF {
			return body, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// countValues estimates how many values a JSON text has. It counts the commas outside of
// strings, so it leaves out the last value of each list and object.
func countValues(text []byte) (n int) {
	inString := false
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			inString = !inString
		case '\\':
			i++
		case ',':
			if !inString {
				n++
			}
		}
	}
	return n
}
