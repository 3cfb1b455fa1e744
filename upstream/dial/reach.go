package dial

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/notice"
)

// Reach remembers which addresses can't be reached and why, so that each change is logged only
// once.
type Reach struct {
	log *zap.Logger

	mu      sync.Mutex
	failing map[string]failure
}

type failure struct {
	reason string
	// later is set if connecting worked, but a later step failed.
	later bool
	isTLS bool // TCP has worked, but TLS has not
	// hangsUp is set after ErrHangsUp. Only Knocked changes such a failure, since the connections of others open as usual.
	hangsUp bool
}

// NewReach returns a Reach that knows of no failure.
func NewReach(log *zap.Logger) *Reach { return &Reach{log: log, failing: make(map[string]failure)} }

// Connected records whether connecting to addr succeeded, including TLS.
func (r *Reach) Connected(addr string, err error) {
	r.mu.Lock()
	before, failed := r.failing[addr]
	r.mu.Unlock()
	if err != nil || failed && !before.later {
		r.note(addr, err, byConnecting)
	}
}

// Knocked records the result of Knock. A success says nothing of certificates or the login.
func (r *Reach) Knocked(addr string, err error) {
	r.mu.Lock()
	before := r.failing[addr]
	r.mu.Unlock()
	if err != nil || before.hangsUp || !before.isTLS && !before.later {
		r.note(addr, err, byKnock)
	}
}

// Probed records whether the broker at addr answers requests.
func (r *Reach) Probed(addr string, err error) { r.note(addr, err, byProbe) }

// IsAfterConnecting reports whether a dial has failed at a step after TLS.
func IsAfterConnecting(err error) bool {
	var e *Error
	return errors.As(err, &e) && (e.Step == StepSASL || e.Step == StepRequest)
}

// source is the kind of attempt that a result comes from.
type source int

const (
	byConnecting source = iota
	byProbe
	byKnock
)

func (r *Reach) note(addr string, err error, from source) {
	r.mu.Lock()
	before, failed := r.failing[addr]
	if before.hangsUp && from != byKnock {
		r.mu.Unlock()
		return
	}
	if err == nil {
		delete(r.failing, addr)
	} else {
		e, _ := errors.AsType[*Error](err)
		r.failing[addr] = failure{
			reason:  err.Error(),
			later:   from == byProbe && IsAfterConnecting(err),
			isTLS:   e != nil && e.Step == StepTLS,
			hangsUp: errors.Is(err, ErrHangsUp),
		}
	}
	r.mu.Unlock()
	switch {
	case err == nil && failed:
		r.log.Info("a broker can be reached again", zap.String("address", addr))
	case err != nil && before.reason != err.Error():
		notice.BrokerUnreachable.Log(r.log, zap.String("address", addr), zap.Error(err))
	}
}

// Answered records that a broker has returned the list of brokers. It clears the failures of the steps
// after connecting.
func (r *Reach) Answered() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.failing, func(_ string, f failure) bool { return f.later })
}

// Keep forgets every address but these.
func (r *Reach) Keep(addrs []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for addr := range r.failing {
		if !slices.Contains(addrs, addr) {
			delete(r.failing, addr)
		}
	}
}

// Failing returns why addresses can't be reached, by address.
func (r *Reach) Failing() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	reasons := make(map[string]string, len(r.failing))
	for addr, f := range r.failing {
		reasons[addr] = f.reason
	}
	return reasons
}
