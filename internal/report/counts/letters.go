package counts

import (
	"maps"
	"sync"
	"sync/atomic"
)

// Letters counts the messages for dead-letter topics.
type Letters struct {
	Written, Failed atomic.Uint64
	Flagged         Flagged

	mu       sync.Mutex
	bySource map[LetterSource]uint64
}

// LetterSource says which rule has sent messages of which topic to a dead-letter topic.
type LetterSource struct {
	RuleTopic
	DeadLetter string
}

// AddWritten counts n letters that Kafka has stored.
func (l *Letters) AddWritten(from LetterSource, n int) {
	l.Written.Add(uint64(n))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bySource == nil {
		l.bySource = make(map[LetterSource]uint64)
	}
	l.bySource[from] += uint64(n)
}

// BySource returns how many letters Kafka has stored from each source.
func (l *Letters) BySource() map[LetterSource]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.bySource)
}
