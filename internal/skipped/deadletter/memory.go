package deadletter

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// A letter takes far more memory than its record in a compressed batch. So letters are counted
// before they are built, and many letters are written in parts.
const (
	maxPartBytes   = 6 << 20
	smallPartBytes = 256 << 10

	largeRoomBytes = 2 * maxPartBytes
	smallRoomBytes = 4 << 20
)

// memory returns about how many bytes a letter takes until it is written. The producer copies and
// compresses its bytes, and has several structures for each message and header.
func (l *Letter) memory() int64 {
	const perMessage, perHeader, copies = 512, 128, 3
	bytes := len(l.Key) + len(l.Value) + len(l.Topic) + len(l.Rule)
	for _, name := range addedHeaders {
		bytes += len(name)
	}
	for _, h := range l.Headers {
		bytes += len(h.Name) + len(h.Value)
	}
	return int64(perMessage + perHeader*(len(l.Headers)+len(addedHeaders)) + copies*bytes)
}

// part is a run of letters that are written together.
type part struct {
	first, count int
	bytes        int64 // of memory
}

// divide returns the parts for some letters. A part exceeds maxPartBytes only if it has one letter.
func divide(letters Letters) (parts []part, err error) {
	index := 0
	err = letters(0, func(l *Letter) bool {
		bytes := l.memory()
		if len(parts) == 0 || parts[len(parts)-1].bytes+bytes > maxPartBytes {
			parts = append(parts, part{first: index})
		}
		last := &parts[len(parts)-1]
		last.count++
		last.bytes += bytes
		index++
		return true
	})
	return parts, err
}

// largestOf returns the memory of the largest part.
func largestOf(parts []part) (bytes int64) {
	for _, p := range parts {
		bytes = max(bytes, p.bytes)
	}
	return bytes
}

// rooms limits the memory of the parts in flight. Small parts don't queue behind large ones.
type rooms struct{ small, large *semaphore.Weighted }

func newRooms() rooms {
	return rooms{semaphore.NewWeighted(smallRoomBytes), semaphore.NewWeighted(largeRoomBytes)}
}

// enter waits until a part may be built. A part that is larger than its room has the room for itself.
func (r rooms) enter(ctx context.Context, bytes int64) (leave func(), err error) {
	room := r.small
	if bytes > smallPartBytes {
		room, bytes = r.large, min(bytes, largeRoomBytes)
	}
	return func() { room.Release(bytes) }, room.Acquire(ctx, bytes)
}
