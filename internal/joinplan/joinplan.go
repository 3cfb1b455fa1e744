// Package joinplan decides which of a connection's waiting batches are joined into one, and what the response
// to the joined batch means for each of its parts.
//
// If the broker names invalid records in a joined batch, their parts get the error, and the others are joined again.
// If it doesn't say which, the parts are decided again in smaller groups, as their client's retries would be. In the
// end, a part that Kafka refuses goes alone, and gets Kafka's own response.
//
// It is a pure core. The rules are the dialogues in testdata, and dedup/keys has the model check.
package joinplan

import (
	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/sequence"
)

// Batch is a client's batch that waits.
type Batch struct {
	Request      int // the number of its request; a later one has a higher number
	Place        int // a small number that stands for its topic and partition
	Kind         Kind
	BaseSequence int32 // its first sequence, if it has a producer id
	Records      int32
	Bytes        int
	// MaxParts limits the parts of a joined batch that contains this one. Below 2, this batch is not joined.
	MaxParts    int
	MaxBytes    int // the size limit of a joined batch that contains this one
	Answered    bool
	Compressed  bool
	HasIDs      bool // its topic has a rule
	Independent bool // it goes with its own request, and holds up no batch of another topic or partition
}

// Kind is what the parts of a joined batch have in common.
type Kind struct {
	ProducerID int64 // −1 for none
	Epoch      int16
}

// Limits bound a group.
type Limits struct {
	Compressed int // maximum bytes of a joined batch that has a compressed part
	Records    int // maximum records of the group, in topics with a rule
}

// Group lists the batches that are decided together. It has an entry for each place: the indexes of the batches
// that are joined there, in their order.
type Group [][]int

// Next returns the next group. all is in the order of the requests. A group always has a batch of the first
// request, and batches of more than one request. Otherwise Next returns nil, and the first request goes alone.
// The group ends with the first request that has a batch which can't join. So no batch overtakes another one
// with the same id.
func Next(all []Batch, limits Limits) (g Group) {
	type place struct {
		at, bytes, maxParts int // at is the index in g plus 1
		compressed          bool
		passed              bool // an independent batch is left out here
	}
	var places []place
	records, several, last := 0, false, all[len(all)-1].Request
	for i := range all {
		b := &all[i]
		if len(g) == 0 && b.Request != all[0].Request {
			return nil
		}
		if b.Request > last {
			break
		}
		if b.Answered {
			continue
		}
		for len(places) <= b.Place {
			places = append(places, place{})
		}
		p := &places[b.Place]
		if b.Independent {
			p.passed = true
			continue
		}
		joins := b.MaxParts >= 2 && !p.passed && (len(g) == 0 || !b.HasIDs || records+int(b.Records) <= limits.Records)
		if joins && p.at > 0 {
			parts := g[p.at-1]
			joins = b.follows(&all[parts[len(parts)-1]]) && len(parts) < min(p.maxParts, b.MaxParts) && p.bytes+b.Bytes <= limits.of(b, p.compressed)
		}
		if !joins {
			last = b.Request
			continue
		}
		if p.at == 0 {
			g = append(g, nil)
			p.at, p.maxParts = len(g), b.MaxParts
		}
		g[p.at-1] = append(g[p.at-1], i)
		p.bytes += b.Bytes
		p.maxParts = min(p.maxParts, b.MaxParts)
		p.compressed = p.compressed || b.Compressed
		if b.HasIDs {
			records += int(b.Records)
		}
		several = several || b.Request != all[0].Request
	}
	if !several {
		return nil
	}
	return g
}

// of returns the size limit of a joined batch that contains b. compressed says whether another part is compressed.
func (l Limits) of(b *Batch, compressed bool) int {
	if compressed || b.Compressed {
		return min(b.MaxBytes, l.Compressed)
	}
	return b.MaxBytes
}

// follows reports whether b can be appended to a. Joining must not hide a gap in the sequence numbers, or a retry.
func (b *Batch) follows(a *Batch) bool {
	if b.Kind != a.Kind {
		return false
	}
	if b.Kind.ProducerID < 0 {
		return true
	}
	return a.BaseSequence >= 0 && b.BaseSequence == sequence.Add(a.BaseSequence, a.Records)
}

// Action says what becomes of the parts of a joined batch.
type Action uint8

const (
	Respond  Action = iota // each gets the response
	Postpone               // nothing was decided; they join the next group
	Split                  // they are written again, in smaller groups
)

// After returns the action for a joined batch with the given error code and number of parts. An error is passed
// on only if each part would have got it by itself, because the error is about the partition.
func After(code int16, parts int) Action {
	if m := produceerr.OfCode(code); code == 0 || parts == 1 || m.Retry == produceerr.Always || m.Cause == produceerr.Topic {
		return Respond
	}
	return Split
}

// Apply records what becomes of some batches that were joined.
func (t Action) Apply(all []Batch, parts []int) {
	for _, i := range parts {
		switch t {
		case Respond:
			all[i].Answered = true
		case Split:
			all[i].MaxParts = len(parts) / 2
		}
	}
}
