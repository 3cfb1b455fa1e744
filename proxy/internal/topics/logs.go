package topics

import "sync"

// Clock says who sets the timestamps of a topic's records (message.timestamp.type).
type Clock uint8

const (
	UnknownClock Clock = iota
	Producers          // CreateTime
	Brokers            // LogAppendTime
)

// Log is what brokers have told of a partition's log. Oncegate repeats it in answers of its own.
type Log struct {
	Start   int64  // the offset of its first record; −1 if unknown
	StartAt uint32 // when that was told, on the caller's clock
	Clock   Clock
	Hidden  bool // the log may not be read

	appends *appends // nil until a broker tells a time
}

// appends holds when the last batches were appended. Older ones have to be read from the log.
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

// logs is one share of a table's logs. Each answer to a batch takes a lock, so there are several.
type logs struct {
	mu sync.Mutex
	of map[Partition]*Log
}

// maxLogs limits the size of a share. What is forgotten has to be asked again.
const maxLogs = 2048

// WithLog calls f with a partition's log. f must not wait, or keep the log.
func (t *Table) WithLog(at Partition, f func(*Log)) {
	share := &t.logs[(at.Topic+uint32(at.Index))%uint32(len(t.logs))]
	share.mu.Lock()
	defer share.mu.Unlock()
	l := share.of[at]
	if l == nil {
		if share.of == nil || len(share.of) >= maxLogs {
			share.of = make(map[Partition]*Log)
		}
		l = &Log{Start: -1}
		share.of[at] = l
	}
	f(l)
}
