// Package frame reads and writes Kafka's length-prefixed frames, and manages their memory.
//
// It holds the names that other modules use. The code, and the documentation of the methods, are
// in internal/frame.
package frame

import (
	"net"
	"time"

	"github.com/oncegate/oncegate/internal/frame"
)

const (
	// MinChunk is the size of the smallest chunk.
	MinChunk = frame.MinChunk
	// ReadChunk is the size of the largest chunk that is used before a frame's size is known.
	ReadChunk = frame.ReadChunk
	// LengthPrefix is the size of a frame's length field, in bytes.
	LengthPrefix = frame.LengthPrefix
)

// ErrStopped is returned after Reader.Stop.
var ErrStopped = frame.ErrStopped

type (
	// Chunk is a piece of memory that frames are read into.
	Chunk = frame.Chunk
	// Error is a frame that is not accepted. Its text tells the user what to do.
	Error = frame.Error
	// Reader reads frames from a connection.
	Reader = frame.Reader
	// Writer writes frames without allocating. The zero value is ready for use.
	Writer = frame.Writer
)

// New returns a reader of conn. most is the size of the largest frame that is accepted. timeout
// limits how long a frame may stay half-sent. before runs before every read that may block.
func New(conn net.Conn, most int, timeout time.Duration, before func()) *Reader {
	return frame.New(conn, most, timeout, before)
}

// Lend returns a chunk with one reference for memory of somebody else. back takes the memory back
// after the last Release.
func Lend(buf []byte, back func([]byte)) *Chunk { return frame.Lend(buf, back) }

// Append appends b to segments. If b directly follows the last segment in memory, the two are joined.
func Append(segments [][]byte, b []byte) [][]byte { return frame.Append(segments, b) }

// SetLength writes a frame's length into its prefix.
func SetLength(whole []byte) { frame.SetLength(whole) }
