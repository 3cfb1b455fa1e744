// Package names connects to hosts while their name server is slow or silent. It then uses a name's last answer.
//
// A client of Kafka keeps one connection to each broker, and hardly notices such a name server. Oncegate opens connections of
// its own at any time: to the store after a burst, and to a broker for a dead letter.
package names

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/recent"
)

// patience is how long a name server gets before its last answer is used. A healthy one answers well within that.
const patience = 500 * time.Millisecond

// maxHosts is how many names are remembered at least.
const maxHosts = 4096

// Dialer remembers the last answer for each name. The zero value is ready for use, by many goroutines.
type Dialer struct {
	// LookUp asks the name servers; nil for those of the system. It is set in tests.
	LookUp func(ctx context.Context, name string) ([]netip.Addr, error)
	// IsInUse reports whether the caller's connections work; nil for never. The last answer then stands even if a name server
	// says that the name does not exist. Otherwise it does not, since another pod may have the address by now.
	IsInUse func() bool

	mu       sync.Mutex
	hosts    recent.Map[string, *host]
	hasMoved bool // see HasMoved
}

// host is what is known of a name.
type host struct {
	last      []netip.Addr // nil if there has been no answer
	isDenied  bool         // the newest answer says that the name does not exist
	isAssumed bool         // last was used in the place of a newer answer, which has not come yet
	question  *question    // nil unless one is open
}

// question is one lookup, for which all callers wait. It outlives them, so that a late answer serves the next.
type question struct {
	askedAt time.Time
	done    chan struct{}
	err     error // set before done is closed
}

// Resolve returns the addresses of a name, which the caller must not change. It always asks the name server.
func (d *Dialer) Resolve(ctx context.Context, name string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(name); err == nil {
		return []netip.Addr{ip}, nil
	}
	d.mu.Lock()
	h := d.hostOf(name)
	q, isKnown := d.ask(name, h), d.isKnown(h)
	d.mu.Unlock()

	var isLate <-chan time.Time
	if isKnown {
		isLate = time.After(time.Until(q.askedAt.Add(patience)))
	}
	var err error
	select {
	case <-q.done:
		err = q.err
	case <-isLate:
		err = unanswered(name, context.DeadlineExceeded)
	case <-ctx.Done():
		return nil, unanswered(name, ctx.Err())
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.isKnown(h) {
		return nil, cmp.Or(err, unanswered(name, context.DeadlineExceeded))
	}
	h.isAssumed = h.isAssumed || err != nil
	return h.last, nil
}

// isKnown reports whether a name has a last answer that may be used. The lock is held.
func (d *Dialer) isKnown(h *host) bool {
	return h.last != nil && (!h.isDenied || d.IsInUse != nil && d.IsInUse())
}

// unanswered returns the error that package net gives if a context ends during a lookup.
func unanswered(name string, cause error) error {
	if errors.Is(cause, context.Canceled) {
		return &net.DNSError{Name: name, Err: "operation was canceled", UnwrapErr: cause}
	}
	return &net.DNSError{Name: name, Err: "i/o timeout", UnwrapErr: cause, IsTimeout: true}
}

// hostOf returns the entry of a name. The lock is held.
func (d *Dialer) hostOf(name string) *host {
	h, isMet := d.hosts.Get(name)
	if !isMet {
		h = new(host)
	}
	d.hosts.Min = maxHosts
	d.hosts.Put(name, h)
	return h
}

// ask returns the open question for a name, or opens one. The lock is held.
func (d *Dialer) ask(name string, h *host) *question {
	if h.question != nil {
		return h.question
	}
	q := &question{askedAt: time.Now(), done: make(chan struct{})}
	h.question = q
	go func() {
		defer close(q.done)
		var answer []netip.Addr
		answer, q.err = d.lookUp(name)
		d.mu.Lock()
		defer d.mu.Unlock()
		h.question = nil
		d.note(h, answer, q.err)
	}()
	return q
}

// lookUp needs no time limit, since the system's resolver has one.
func (d *Dialer) lookUp(name string) ([]netip.Addr, error) {
	if d.LookUp != nil {
		return d.LookUp(context.Background(), name)
	}
	all, err := net.DefaultResolver.LookupNetIP(context.Background(), "ip", name)
	for i := range all {
		all[i] = all[i].Unmap()
	}
	return all, err
}

// note records the result of a lookup. The lock is held.
func (d *Dialer) note(h *host, answer []netip.Addr, err error) {
	if err == nil {
		isGone := func(ip netip.Addr) bool { return !slices.Contains(answer, ip) }
		d.hasMoved = d.hasMoved || h.isAssumed && slices.ContainsFunc(h.last, isGone)
		h.last, h.isDenied, h.isAssumed = answer, false, false
	}
	if failure, ok := errors.AsType[*net.DNSError](err); ok && failure.IsNotFound {
		h.isDenied, h.isAssumed = true, false
	}
}

// HasMoved reports whether a late answer has shown, since the last call, that a name had left an address which was used in its
// place. It asks again for the names whose answers are still missing, and does not wait for them.
func (d *Dialer) HasMoved() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, h := range d.hosts.All {
		if h.isAssumed {
			d.ask(name, h)
		}
	}
	hasMoved := d.hasMoved
	d.hasMoved = false
	return hasMoved
}

// Forget drops all last answers. So the next connection to each name waits for a name server.
func (d *Dialer) Forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range d.hosts.All {
		h.last, h.isAssumed = nil, false
	}
}

// IsLookupError reports whether a name has had no address, so that no server was tried.
func IsLookupError(err error) bool {
	_, is := errors.AsType[*net.DNSError](err)
	return is
}
