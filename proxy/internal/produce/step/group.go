package step

import (
	"slices"

	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/wire"
)

// Group describes a request that was joined from several requests of the client.
type Group struct {
	Joined []*Joined // one for each batch
	// Backlog is set if more requests wait than could be in flight one by one. Otherwise values without an id are
	// joined only if they would wait for each other, since resolving the retry of a part needs the right to read the topic.
	Backlog bool
	// Last is the number of the group's last request. Delivered is set when the connection has ended: the client has
	// the responses to all requests with a number below Delivered.
	Last, Delivered int
	// Split turns the response to the request into the responses to the client's requests, as far as they are
	// complete. It is called once.
	Split func(p *Request, response []byte) ([]byte, error)
}

// Joined describes a batch that was joined from several batches of the client, its parts.
type Joined struct {
	Counts    []int32 // the number of records in each part
	Remaining []int32 // the same, without the skipped retries; nil if none were skipped
	Requests  []int   // the number of each part's request
	// Action says what happens to the parts, whatever the response is. If it is zero, the response decides.
	Action joinplan.Action
	Code   int16 // the error code, if a batch with acks=0 was refused
	// Forwarded is set if the rest of a batch with acks=0 is forwarded. Its parts count as unprotected.
	Forwarded bool
	// Keyless is how many of its records are stored without a check of an id. They are counted once the parts
	// have their responses. NoIDs is set if none of its records has an id.
	Keyless int
	NoIDs   bool
	// After a success, Offsets says where each part is stored, and Known says which parts were completely stored
	// before. Known is nil if everything was written.
	Offsets []int64
	Known   []bool
}

// RecordsBefore counts the records from the requests with a number below request.
func (j *Joined) RecordsBefore(request int) (records int, areAll bool) {
	parts, _ := slices.BinarySearch(j.Requests, request)
	for _, count := range j.Counts[:parts] {
		records += int(count)
	}
	return records, parts == len(j.Counts)
}

// Subset returns the group of a request that has only some of the batches. It returns nil if g is nil.
func (g *Group) Subset(indexes []int) *Group {
	if g == nil {
		return nil
	}
	some := &Group{Backlog: g.Backlog}
	for _, i := range indexes {
		some.Joined = append(some.Joined, g.Joined[i])
	}
	return some
}

// Postpone takes batch i out of a group. Its parts are decided again.
func (p *Request) Postpone(i int, action joinplan.Action) {
	p.Group.Joined[i].Action = action
	p.Batches[i].RespondLocally(Failure(wire.NotEnoughReplicas))
}

// HasResponse reports whether batch i has got its response in a group already.
func (p *Request) HasResponse(i int) bool { return p.Responses != nil && p.Responses[i] != nil }
