package redisstore

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/dedup/ids"
)

// This file turns the requests of a claim into commands, and sends them.

// sendClaims gets an answer for each request. It takes its SETs from sets. It sets Unsure if a batch may have claimed an id.
func (s *backend) sendClaims(ctx context.Context, requests []request, sets *setList) error {
	p, err := s.enter(ctx, claiming, len(requests))
	if err != nil {
		return err
	}
	defer p.leave()
	var updates []*update
	switch {
	case s.updatesCanWait():
		defer s.flushSoon()
	case len(requests) <= laneSizes[0]:
		updates = s.takeUpdatesFor(requests)
	default: // as many as it will cause, so that they don't pile up
		for range (len(requests) - 1) / maxCommands {
			if err := p.send(ctx, s.takeUpdates(maxCommands), nil); err != nil {
				return err
			}
		}
		updates = s.takeUpdates(maxCommands)
	}
	open := make([]*request, len(requests))
	for n := range requests {
		open[n] = &requests[n]
	}
	if msetex := s.abilities.forClaim(); msetex != nil && len(open) > 1 && s.lull.hasCome() {
		if err := p.claim(ctx, updates, open, s.claimsInGroups(ctx, open, msetex)); err != nil {
			return err
		}
		updates, open = nil, slices.DeleteFunc(open, (*request).wasFree)
	}
	if len(open) > 0 {
		err = p.claim(ctx, updates, open, s.claimsOneByOne(ctx, open, sets))
	}
	if err == nil && len(requests) > 1 {
		s.lull.noteClaim(slices.ContainsFunc(open, func(q *request) bool { return !q.wasFree() }))
	}
	return err
}

// claim sends some updates, and then the pipeline of some requests.
func (p *permit) claim(ctx context.Context, updates []*update, requests []*request, pipe redis.Pipeliner) error {
	checkEpoch := func() {}
	if requests[0].batch.IsFilled {
		checkEpoch = p.store.watchEpoch(ctx, pipe)
	}
	err := p.send(ctx, updates, pipe.Cmds())
	if err == nil {
		checkEpoch()
	}
	for _, q := range requests {
		if b := q.batch; q.at < p.sent {
			if b.asked == 0 {
				b.epoch = p.epoch
			}
			b.asked = max(b.asked, q.i+1)
			b.Unsure = b.Unsure || err != nil || q.wasFree()
		}
	}
	return err
}

// claimsOneByOne returns a pipeline with a SET for each request. Its answer is what the store holds, if the id is taken.
func (s *backend) claimsOneByOne(ctx context.Context, requests []*request, sets *setList) redis.Pipeliner {
	pipe := s.client().Pipeline()
	var current *Batch
	var claim string
	var plain, ttl any // each conversion to any would allocate
	var names texts
	names.Grow(len(requests) * nameLen)
	for _, q := range requests {
		q.at = pipe.Len()
		if q.batch != current {
			current, claim = q.batch, pending(q.batch.Slot, q.batch.At)
			plain, ttl = claim, s.lifetimeOfClaim(current)
			addSummary(ctx, pipe, current)
		}
		r, value := &current.Records[q.i], plain
		if r.IsExact() {
			value = pendingAs(claim, r)
		}
		q.answer, q.isGroup = sets.set(names.name(r.ID), value, "nx", "get", "px", ttl), false
		pipe.Process(ctx, noRetry{q.answer})
	}
	return pipe
}

// claimsInGroups returns a pipeline with a command for each group of requests. It claims all of the group's ids, or none.
func (s *backend) claimsInGroups(ctx context.Context, requests []*request, msetex *guardedWord) redis.Pipeliner {
	pipe := s.client().Pipeline()
	var current *Batch
	var claim string
	var text texts
	text.Grow(len(requests) * nameLen)
	for len(requests) > 0 {
		some, at := firstGroup(requests), pipe.Len()
		names, values := make([]string, len(some)), make([]string, len(some))
		for n, q := range some {
			if q.batch != current {
				current, claim = q.batch, pending(q.batch.Slot, q.batch.At)
				addSummary(ctx, pipe, current)
			}
			r := &current.Records[q.i]
			names[n], values[n] = text.name(r.ID), pendingAs(claim, r)
		}
		answer := setAll(ctx, msetex, names, values, "nx", "px", s.lifetimeOfClaim(current))
		pipe.Process(ctx, &group{Cmder: answer, ids: len(some), isClaim: true})
		for _, q := range some {
			q.at, q.answer, q.isGroup = at, answer, true
		}
		requests = requests[len(some):]
	}
	return pipe
}

// firstGroup returns the first requests that can share a command. They have one window, and no id twice: two batches may
// have the same id, and one command would give it to both.
func firstGroup(requests []*request) []*request {
	ids := make([]ids.ID, 0, maxGroup)
	for _, q := range requests[:min(len(requests), maxGroup)] {
		id := q.batch.Records[q.i].ID
		if q.batch.Window != requests[0].batch.Window || slices.Contains(ids, id) {
			break
		}
		ids = append(ids, id)
	}
	return requests[:len(ids)]
}

func (s *backend) lifetimeOfClaim(b *Batch) string {
	return milliseconds(s.window(b.Window) + extraPendingTTL)
}

// noRetry is a command that the client library must not retry after a lost response. Between the two attempts,
// another process may have stored one of the ids in the slot, and freed another one. The response to the
// retry would hide that.
type noRetry struct{ *redis.StatusCmd }

// NoRetry implements redis.Cmder.
func (noRetry) NoRetry() bool { return true }
