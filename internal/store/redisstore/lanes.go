package redisstore

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/internal/store/redisstore/flow"
)

// Pipelines queue in this process, and not at the store; see package flow. Each kind of work has a lane for each size. So a
// single payment does not queue behind a backlog, and neither do the outcomes of that backlog. A command for a group of ids
// counts as one command for each.

// work is a kind of pipelines.
type work int

const (
	claiming work = iota
	updating      // and all else that writes need
	refilling
	kindsOfWork
)

// laneSizes has the most commands of a pipeline in each lane but the last.
var laneSizes = [...]int{8, 512}

// maxConnections is enough for all lanes, and for the few connections beside them. So the client library makes nobody wait.
const maxConnections = (int(kindsOfWork)*(len(laneSizes)+1) + 1) * flow.MaxPipelines

// lanes has all lanes of a process.
type lanes [kindsOfWork][len(laneSizes) + 1]*lane

func newLanes(timeout time.Duration) (all lanes) {
	for kind := range all {
		for size := range all[kind] {
			all[kind][size] = newLane(timeout)
		}
	}
	return all
}

func (all *lanes) of(kind work, size int) *lane {
	for i, most := range laneSizes {
		if size <= most {
			return all[kind][i]
		}
	}
	return all[kind][len(laneSizes)]
}

func (all *lanes) noteDown() {
	for kind := range all {
		for _, l := range all[kind] {
			l.with((*flow.Limit).Failed)
		}
	}
}

// lane lets pipelines begin in the order of their arrival.
type lane struct {
	front chan struct{} // full while a pipeline is the next to begin
	left  chan struct{} // tells that one that another has ended

	mu    sync.Mutex
	limit flow.Limit
}

// newLane aims at a third of the timeout. A lower aim would throttle a store that is only far away.
func newLane(timeout time.Duration) *lane {
	return &lane{front: make(chan struct{}, 1), left: make(chan struct{}, 1), limit: flow.Limit{Aim: int64(timeout / 3)}}
}

func (l *lane) with(f func(*flow.Limit)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.limit)
}

func (l *lane) enter(ctx context.Context, size int) error {
	select {
	case l.front <- struct{}{}:
		defer func() { <-l.front }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for {
		var mayBegin bool
		l.with(func(limit *flow.Limit) { mayBegin = limit.Enter(size) })
		if mayBegin {
			return nil
		}
		select {
		case <-l.left:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// permit lets one goroutine send commands in a lane.
type permit struct {
	store *backend
	lane  *lane
	size  int
	down  *error // backend.down when it began to queue

	// These are about the last call of run.
	sent  int    // how many commands may have reached the store; send does not count those of updates
	epoch uint64 // the store's, at its first answer
}

// enter waits until a pipeline of so many commands may begin. Unless it fails, the caller must call leave.
func (s *backend) enter(ctx context.Context, kind work, size int) (*permit, error) {
	return s.enterLane(ctx, s.lanes.of(kind, size), size)
}

func (s *backend) enterLane(ctx context.Context, l *lane, size int) (*permit, error) {
	p := &permit{store: s, lane: l, size: max(1, size), down: s.down.Load()}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := l.enter(ctx, p.size); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *permit) leave() {
	p.lane.with(func(limit *flow.Limit) { limit.Leave(p.size) })
	select {
	case p.lane.left <- struct{}{}:
	default:
	}
}

// newOutage returns an error if the store has gone down since the permit was asked for. Those who queue must not find that
// out one after the other.
func (p *permit) newOutage() error {
	if down := p.store.down.Load(); down != nil && p.down == nil {
		return *down
	}
	return nil
}

// run sends commands in portions, in their order. Like a pipeline, it goes on after a command that the store has refused,
// and returns the first error. An error that is no answer comes first, and ends it.
func (p *permit) run(ctx context.Context, to pipeliner, cmds []redis.Cmder) (refusal error) {
	for p.sent = 0; p.sent < len(cmds); {
		err := p.runPortion(ctx, to, cmds[p.sent:])
		if err != nil && !isAnswer(err) {
			for _, cmd := range cmds[p.sent:] {
				cmd.SetErr(err)
			}
			return err
		}
		if refusal == nil {
			refusal = err
		}
	}
	return refusal
}

// runPortion sends the first of some commands.
func (p *permit) runPortion(ctx context.Context, to pipeliner, cmds []redis.Cmder) error {
	if err := cmp.Or(ctx.Err(), p.newOutage()); err != nil {
		return err
	}
	var size int
	p.lane.with(func(limit *flow.Limit) { size = limit.Portion(p.size) })
	cmds, size = firstOf(cmds, size)
	pipe, began := to.Pipeline(), time.Now()
	pipe.BatchProcess(ctx, cmds...)
	err := p.store.patience.await(ctx, func(ctx context.Context) error {
		_, err := pipe.Exec(ctx)
		return err
	})
	if p.sent == 0 {
		p.epoch = p.store.epoch.number.Load()
	}
	p.sent += len(cmds)
	// In a cluster, the answer of one node can hide the failure of another.
	for _, cmd := range cmds {
		if isAnswer(err) && cmd.Err() != nil && !isAnswer(cmd.Err()) {
			err = cmd.Err()
		}
	}
	if err == nil || isAnswer(err) || isTimeout(err) {
		p.lane.with(func(limit *flow.Limit) { limit.Answered(p.size, size, int64(time.Since(began))) })
	}
	return err
}

// firstOf returns as many of the first commands as it takes to reach a size, and their size.
func firstOf(cmds []redis.Cmder, enough int) (some []redis.Cmder, size int) {
	n := 0
	for ; n < len(cmds) && size < enough; n++ {
		size += idsIn(cmds[n])
	}
	return cmds[:n], size
}

// isAnswer reports whether an error is the store's own word. redis.Nil is one.
func isAnswer(err error) bool {
	_, ok := err.(redis.Error)
	return ok
}
