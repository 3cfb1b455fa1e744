package kafka

import (
	"sync"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Successes counts the records whose success has reached a proxy on the clients' side. For Oncegate,
// that proxy is the client's machine. A client may give up just then, and never read the success. Its
// retry is stored again, and nothing else is promised (docs/guarantees.md).
type Successes struct {
	mu sync.Mutex
	of map[string]int64 // by client id
}

// Add counts the successes in the answer to a Produce request. It fits faults.Plan.Received.
func (s *Successes) Add(request, answer []byte) {
	var asked wire.Produce
	var told wire.ProduceResponse
	if asked.Peek(request) != nil || told.Peek(asked.Header.Version, answer) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = make(map[string]int64)
	}
	for _, p := range told.Partitions {
		if i := asked.Find(p.Topic, p.TopicID, p.Index); i >= 0 && p.ErrorCode == 0 {
			s.of[string(asked.Header.ClientID)] += int64(asked.Partitions[i].Batch.RecordCount)
		}
	}
}

// Take returns the successes by client id, and begins a new count.
func (s *Successes) Take() (of map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	of, s.of = s.of, nil
	return of
}

// Unread returns how many successes of all clients are not among those that they have read. It
// begins a new count.
func (s *Successes) Unread(read int64) int64 {
	unread := -read
	for _, n := range s.Take() {
		unread += n
	}
	return unread
}
