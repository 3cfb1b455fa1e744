package inbox

import (
	"cmp"
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

// placesAtBroker leaves one for the short questions of topics that have nothing new.
const placesAtBroker = 2*countsAtOnce + 1

// brokerQueue limits the connections to one broker, however many topics have conflicts.
type brokerQueue struct {
	places *semaphore.Weighted

	mu      sync.Mutex
	answers context.Context // it ends when the broker has failed a request; nil until somebody waits
	fail    context.CancelCauseFunc
}

// run calls ask in its turn. If ask gets no answer, those who wait behind it fail, too. Otherwise each would wait for its own
// timeout, while its topic may have another leader already.
func (q *brokerQueue) run(ctx context.Context, ask func() (isAnswered bool, _ error)) error {
	q.mu.Lock()
	if q.answers == nil || q.answers.Err() != nil {
		q.answers, q.fail = context.WithCancelCause(context.Background())
	}
	answers, fail := q.answers, q.fail
	q.mu.Unlock()
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(answers, cancel)()
	if q.places.Acquire(waiting, 1) != nil {
		return cmp.Or(ctx.Err(), context.Cause(answers))
	}
	defer q.places.Release(1)
	isAnswered, err := ask()
	if !isAnswered && ctx.Err() == nil {
		fail(err)
	}
	return err
}
