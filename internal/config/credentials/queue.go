package credentials

import "sync"

// guesses lets only one bcrypt check run at a time, so that a client that guesses
// passwords can't take all processors.
var guesses = queue{waiting: make(map[[2]string]*place)}

// queue lets one caller through at a time. Hosts take turns, and so do the users of
// one host. So many guesses from one host don't hold up other hosts, and many
// guesses for one user don't hold up other users.
type queue struct {
	mu      sync.Mutex
	waiting map[[2]string]*place
}

// place is a mutex, and the number of callers that hold it or wait for it.
type place struct {
	sync.Mutex
	callers int
}

// wait returns when it is the caller's turn. The caller ends its turn with done.
func (q *queue) wait(host, user string) (done func()) {
	// One caller for each user waits for its host's place, and one for each host
	// waits for the last place.
	a := q.take([2]string{"user of " + host, user})
	b := q.take([2]string{"host", host})
	c := q.take([2]string{})
	return func() {
		c()
		b()
		a()
	}
}

func (q *queue) take(key [2]string) (leave func()) {
	q.mu.Lock()
	p := q.waiting[key]
	if p == nil {
		p = new(place)
		q.waiting[key] = p
	}
	p.callers++
	q.mu.Unlock()
	p.Lock()
	return func() {
		p.Unlock()
		q.mu.Lock()
		defer q.mu.Unlock()
		p.callers--
		if p.callers == 0 {
			delete(q.waiting, key)
		}
	}
}
