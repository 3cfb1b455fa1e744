// Package frame keeps programs working that were written for an earlier release. The code and its
// documentation are in internal/kafka/frame.
//
// Deprecated: this is a part of the proxy's implementation. Use package proxy.
package frame

import (
	"net"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/frame"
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

// New returns a reader of conn. maxSize is the size of the largest frame that is accepted. timeout
// limits how long a frame may stay half-sent. before runs before every read that may block.
func New(conn net.Conn, maxSize int, timeout time.Duration, before func()) *Reader {
	return frame.New(conn, maxSize, timeout, before)
}

// Lend returns a chunk with one reference for memory that the caller owns. back gets the memory
// after the last Release.
func Lend(buf []byte, back func([]byte)) *Chunk { return frame.Lend(buf, back) }

// Append appends b to segments. If b directly follows the last segment in memory, the two are joined.
func Append(segments [][]byte, b []byte) [][]byte { return frame.Append(segments, b) }

// SetLength writes a frame's length into its prefix.
func SetLength(whole []byte) { frame.SetLength(whole) }
