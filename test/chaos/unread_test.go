package chaos

import (
	"sync"

	"github.com/oncegate/oncegate/internal/wire"
)

// successes counts the records whose success has reached a proxy on the clients' side. For Oncegate,
// that proxy is the client's machine. A client may give up just then, and never read the success. Its
// retry is stored again, and nothing else is promised (docs/guarantees.md).
type successes struct {
	mu sync.Mutex
	of map[string]int64 // by client id
}

// add counts the successes in the answer to a Produce request.
func (s *successes) add(request, answer []byte) {
	var asked wire.Produce
	var told wire.ProduceResponse
	if asked.Peek(request) != nil || told.Peek(asked.Header.Version, answer) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range told.Partitions {
		if i := asked.Find(p.Topic, p.TopicID, p.Index); i >= 0 && p.ErrorCode == 0 {
			s.of[string(asked.Header.ClientID)] += int64(asked.Partitions[i].Batch.RecordCount)
		}
	}
}

// unread returns how many successes each lane has not read, and begins a new count.
func (s *successes) unread(lanes []*run) map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string]int64)
	for _, l := range lanes {
		all[l.name] = s.of[l.name] - l.acked.Load()
	}
	clear(s.of)
	return all
}

// keepsPromise is like ok. But without a producer id, it allows one duplicate for each unread success.
func (v verdict) keepsPromise() bool {
	r := v.through
	return v.ok() || !idempotent(v.mode) && onlyDuplicated(r) && r.Sent > 0 && r.Acked == r.Sent && r.TooMany() <= v.unread
}
