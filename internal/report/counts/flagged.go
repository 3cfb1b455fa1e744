package counts

import (
	"maps"
	"sync"
)

// Flagged knows where this process has written the letters of its conflicts, until a count of open conflicts has read them.
type Flagged struct {
	mu     sync.Mutex
	unread map[string]map[LetterPartition]int64 // by the topic that they were sent to: an offset after the last one
}

// LetterPartition is a partition of a dead-letter topic.
type LetterPartition struct {
	DeadLetter string
	Partition  int32
}

// NoteWritten records that a conflict of a topic lies before an offset.
func (m *Flagged) NoteWritten(topic string, in LetterPartition, end int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unread == nil {
		m.unread = make(map[string]map[LetterPartition]int64)
	}
	if m.unread[topic] == nil {
		m.unread[topic] = make(map[LetterPartition]int64)
	}
	m.unread[topic][in] = max(m.unread[topic][in], end)
}

// NoteRead records how far a count has read the letters of some topics.
func (m *Flagged) NoteRead(deadLetter string, hasTopic func(string) bool, hasRead func(partition int32, end int64) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for topic, ends := range m.unread {
		maps.DeleteFunc(ends, func(in LetterPartition, end int64) bool {
			return in.DeadLetter == deadLetter && hasRead(in.Partition, end) && hasTopic(topic)
		})
	}
}

// AreRead reports whether a topic has letters of conflicts, and all are read. "" stands for all topics.
func (m *Flagged) AreRead(topic string) (are bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, ends := range m.unread {
		if topic != "" && name != topic {
			continue
		}
		if len(ends) > 0 {
			return false
		}
		are = true
	}
	return are
}
