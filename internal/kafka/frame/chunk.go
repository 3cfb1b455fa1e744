// Package frame reads and writes Kafka's length-prefixed frames, and manages their memory.
package frame

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

// Chunk is a piece of memory that frames are read into. It may hold several frames. Its memory is
// used again once its reader has released it, and so have all requests that might be sent again.
type Chunk struct {
	buf  []byte
	refs atomic.Int32

	back func([]byte) // returns the memory to its owner; nil if this package has allocated it
}

// wrappers holds unused chunks for Lend.
var wrappers sync.Pool

// Lend returns a chunk with one reference that wraps the caller's memory. After the last Release, it
// calls back with that memory.
func Lend(buf []byte, back func([]byte)) *Chunk {
	c, _ := wrappers.Get().(*Chunk)
	if c == nil {
		c = new(Chunk)
	}
	c.buf, c.back = buf, back
	c.refs.Store(1)
	return c
}

// Bytes returns the chunk's memory.
func (c *Chunk) Bytes() []byte { return c.buf }

// Chunk sizes are powers of two. For large frames there are three sizes in between, since many
// may be in use at a time. The size of a reader's next chunk depends on how much its last read
// brought, so that quiet connections hold little memory.
const (
	minChunkBits = 12 // 4 KiB
	maxChunkBits = 32 // the largest frame there can be takes 4 bytes more than 2 GiB − 1
	MinChunk     = 1 << minChunkBits
	manyFrames   = 64 << 10  // the largest chunk for several frames
	largeFrame   = 32 << 10  // a frame larger than this gets a chunk of its own
	ReadChunk    = 128 << 10 // the largest chunk that is used before a frame's size is known
)

var chunks [(maxChunkBits + 1) * 4]sync.Pool

// chunkClass returns the index in chunks and the length of the chunks for at least size bytes.
func chunkClass(size int) (class, length int) {
	b := max(minChunkBits, bits.Len(uint(size-1)))
	if size <= manyFrames {
		return b * 4, 1 << b
	}
	half, quarter := 1<<(b-1), 1<<(b-3)
	n := (size - half + quarter - 1) / quarter // 1 to 4
	return b*4 + n - 1, half + n*quarter
}

// NewChunk returns a chunk of at least size bytes with one reference.
func NewChunk(size int) *Chunk {
	class, length := chunkClass(size)
	c, _ := chunks[class].Get().(*Chunk)
	if c == nil {
		c = &Chunk{buf: make([]byte, length)}
	}
	c.refs.Store(1)
	return c
}

// Retain keeps the chunk's memory until one more Release.
func (c *Chunk) Retain() { c.refs.Add(1) }

// Release gives up one reference. After the last one the memory is used again.
func (c *Chunk) Release() {
	n := c.refs.Add(-1)
	switch {
	case n == 0 && c.back != nil:
		c.back(c.buf)
		wrappers.Put(c)
	case n == 0:
		class, _ := chunkClass(len(c.buf))
		chunks[class].Put(c)
	case n < 0:
		panic("frame: a chunk was released twice")
	}
}

// alone reports whether only the reader holds the chunk.
func (c *Chunk) alone() bool { return c.refs.Load() == 1 }
