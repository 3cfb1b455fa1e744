package topics

import "sync"

// Clock says who sets the timestamps of a topic's records (message.timestamp.type).
type Clock uint8

const (
	UnknownClock  Clock = iota
	CreateTime          // the producers set the timestamps
	LogAppendTime       // the brokers set them
)

// Log holds what brokers have reported about a partition's log. Oncegate uses it in the responses that
// it builds itself.
type Log struct {
	Start   int64  // the offset of its first record; −1 if unknown
	StartAt uint32 // when Start was reported, on the caller's clock
	Clock   Clock
	Hidden  bool // the user is not allowed to read the log

	appends *appends // nil until a broker reports an append time
}

// appends holds the append times of the last batches. Older times have to be read from the log.
type appends struct {
	last [64]struct{ offset, time int64 }
	next int
}

// Appended records when the batch at an offset was appended, in milliseconds.
func (l *Log) Appended(offset, time int64) {
	if l.appends == nil {
		l.appends = new(appends)
	}
	a := l.appends
	one := &a.last[a.next%len(a.last)]
	one.offset, one.time = offset, time
	a.next++
}

// TimeOf returns what Appended has recorded for an offset, −1 if that is not kept.
func (l *Log) TimeOf(offset int64) int64 {
	if a := l.appends; a != nil {
		for n := a.next - 1; n >= max(0, a.next-len(a.last)); n-- {
			if one := a.last[n%len(a.last)]; one.offset == offset {
				return one.time
			}
		}
	}
	return -1
}

// logShard is one shard of a table's logs. Each response to a batch takes its lock, so there are
// several.
type logShard struct {
	mu sync.Mutex
	of map[Partition]*Log
}

// maxLogs limits the size of a shard. A full shard is emptied, and the brokers have to be asked again.
const maxLogs = 2048

// WithLog calls f with a partition's log. f must not block, and must not keep the pointer.
func (t *Table) WithLog(at Partition, f func(*Log)) {
	shard := &t.logs[(at.Topic+uint32(at.Index))%uint32(len(t.logs))]
	shard.mu.Lock()
	defer shard.mu.Unlock()
	l := shard.of[at]
	if l == nil {
		if shard.of == nil || len(shard.of) >= maxLogs {
			shard.of = make(map[Partition]*Log)
		}
		l = &Log{Start: -1}
		shard.of[at] = l
	}
	f(l)
}
