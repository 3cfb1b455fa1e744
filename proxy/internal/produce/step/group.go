package step

import (
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/wire"
)

// Group belongs to a request that was made from several of the client's.
type Group struct {
	Joined []*Joined // for each batch
	Parts  int       // of all batches
	// Backlog is set if more requests wait than could be in flight one by one. Only then are records without an
	// id joined: it takes the right to read to settle the retry of a part.
	Backlog bool
	// Last is the number of its last request. Delivered is set when the connection has ended: the client has the
	// answers to the requests before that one.
	Last, Delivered int
	// Split turns the answer to the request into the answers to the client's requests, as far as they are
	// complete. It is called once.
	Split func(p *Request, answer []byte) ([]byte, error)
}

// Joined is what is known of a batch that stands for some of the client's, its parts.
type Joined struct {
	Counts    []int32 // of the records in each part
	Remaining []int32 // the same, without the retries that were left out; nil if none were
	Requests  []int   // the number of each part's request
	// Action is what becomes of the parts, whatever the answer. If it is zero, the answer decides.
	Action joinplan.Action
	Code   int16 // the refusal of a batch with acks=0
	// Forwarded is set if the rest of a batch with acks=0 is forwarded. Its parts count as unprotected.
	Forwarded bool
	// Keyless is how many of its records are stored without a look at an id. They are counted once its parts have
	// their answers. NoIDs is set if these are all.
	Keyless int
	NoIDs   bool
	// After a success, these say where each part is stored, and whether nothing of it had to be written.
	// Known is nil if all was written.
	Offsets []int64
	Known   []bool
}

// Subset returns the group of a request that has only some of the batches; nil if g is.
func (g *Group) Subset(indexes []int) *Group {
	if g == nil {
		return nil
	}
	some := &Group{Parts: g.Parts, Backlog: g.Backlog}
	for _, i := range indexes {
		some.Joined = append(some.Joined, g.Joined[i])
	}
	return some
}

// Postpone takes batch i out of a group. Its parts are decided again.
func (p *Request) Postpone(i int, then joinplan.Action) {
	p.Group.Joined[i].Action = then
	p.Batches[i].RespondLocally(Failure(wire.NotEnoughReplicas))
}

// HasResponse reports whether batch i has got its answer in a group already.
func (p *Request) HasResponse(i int) bool { return p.Responses != nil && p.Responses[i] != nil }
