package idtable

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/ids/filling/refill"
)

// The memory's bookmarks are in the process. After a restart, a memory that has all ids goes on behind the last of them. One that
// was being filled goes on where it was, since Kubernetes restarts a sidecar that takes long to get ready. For that, the journal
// gets an entry among the ids now and then, whose offset is the bookmark. Earlier releases take it for an id.

// memoryBookmarks is the part of a memoryIndex that says what is left to read.
type memoryBookmarks struct {
	partitions []memoryBookmark
	wholeSince int64           // of the rule's share, when the index was opened
	behindIDs  map[int32]int64 // the offset after each partition's last id; nil unless the memory had all ids then
}

// memoryBookmark is the bookmark of one partition.
type memoryBookmark struct {
	offset int64
	saved  int64  // the last one in the journal, or where the reading began
	own    []span // what this process has written beyond it
	// isWhole says that the memory had all its ids when the index was opened. That is not so of a partition that came later.
	isWhole bool
}

type span struct{ from, to int64 }

// savedEach is after how many records of a first reading a bookmark is saved.
const savedEach = 1000

// goOnBehind lets the reading begin behind the ids of some runs.
func (x *memoryIndex) goOnBehind(runs []*keys.Run) {
	x.behindIDs = make(map[int32]int64)
	for _, run := range runs {
		x.k.enforced.Each(run, func(key keys.Key, at keys.Place) {
			if at.Offset >= 0 && isSurelyID(key) {
				x.behindIDs[at.Partition] = max(x.behindIDs[at.Partition], at.Offset+1)
			}
		})
	}
}

// isSurelyID reports whether an entry is neither a bookmark, nor one of those in marks.go. A few ids look like these.
func isSurelyID(key keys.Key) bool {
	return !slices.Contains([]uint64{'R', 'O', 'B', 'U'}, key[1]>>56)
}

// bookmarkKey names a saved bookmark. A loss of ids changes wholeSince, and so does the end of the reading. So neither leaves one behind.
func (x *memoryIndex) bookmarkKey(partition int32) keys.Key {
	t := x.topic
	return keys.Key{xxhash.Sum64String(fmt.Sprint(t.ID, t.Rule, t.Identity, t.Window, x.wholeSince)), 'R'<<56 | uint64(uint32(partition))}
}

func (x *memoryIndex) Bookmarks(_ context.Context, partitions int) ([]int64, error) {
	x.k.mu.Lock()
	defer x.k.mu.Unlock()
	all, isWhole := make([]int64, partitions), x.behindIDs != nil && len(x.partitions) == 0
	for i := range all {
		if i == len(x.partitions) {
			offset := x.restored(int32(i))
			x.partitions = append(x.partitions, memoryBookmark{offset: offset, saved: offset, isWhole: isWhole})
		}
		all[i] = x.partitions[i].passOwn()
	}
	return all, nil
}

// restored returns how far an earlier process or rule has got with a partition.
func (x *memoryIndex) restored(partition int32) int64 {
	if offset, hasIDs := x.behindIDs[partition]; hasIDs {
		return offset
	}
	if at, isSaved := x.k.enforced.Find(x.bookmarkKey(partition)); isSaved {
		return at.Offset
	}
	return refill.NoBookmark
}

func (x *memoryIndex) Begin(_ context.Context, starts []refill.Start) error {
	x.k.mu.Lock()
	defer x.k.mu.Unlock()
	for i, s := range starts {
		b := &x.partitions[i]
		if !s.Replaces(b.offset) {
			continue
		}
		// The partition's ids have all ended. Timestamps that were ahead would bring them back.
		if b.isWhole && b.offset == refill.NoBookmark {
			s.Offset = s.End
		}
		b.offset, b.saved = s.Offset, s.Offset
	}
	return nil
}

// move moves a bookmark to the end of a chunk that was added.
func (x *memoryIndex) move(c *refill.Chunk) {
	b := &x.partitions[c.Partition]
	b.offset = max(b.offset, c.To)
	if x.k.journal != nil && !c.OnlyFollows && b.offset >= b.saved+savedEach {
		b.saved = b.offset
		x.k.journal.Added(x.topic.ID, []keys.Stored{{Key: x.bookmarkKey(c.Partition), Place: keys.Place{Partition: c.Partition, Offset: b.offset}}})
	}
}

// maxOwnSpans limits the spans of a partition that is not read. Further ones are read like the records of others.
const maxOwnSpans = 256

// noteOwn records that the memory has the ids of some records, so that they need no reading. The lock is held.
func (k *Keys) noteOwn(slot keys.Slot, offset int64, count int) {
	x := k.indexes[slot.Topic]
	if x == nil || offset < 0 || int(slot.Partition) >= len(x.partitions) {
		return
	}
	b, end := &x.partitions[slot.Partition], offset+int64(count)
	switch n := len(b.own); {
	case n > 0 && b.own[n-1].to == offset:
		b.own[n-1].to = end
	case n < maxOwnSpans:
		b.own = append(b.own, span{offset, end})
	}
}

// passOwn moves the bookmark over the records that this process has written, and returns it.
func (b *memoryBookmark) passOwn() int64 {
	slices.SortFunc(b.own, func(x, y span) int { return cmp.Compare(x.from, y.from) })
	for len(b.own) > 0 && b.own[0].from <= b.offset {
		b.offset, b.own = max(b.offset, b.own[0].to), b.own[1:]
	}
	return b.offset
}
