package frame

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// The proxy does not use this file. Programs reach its methods through the released proxy/frame.Reader.

// Most returns the size of the largest frame that is accepted.
func (f *Reader) Most() int { return f.max }

// Ahead returns the next n bytes if they have arrived, or arrive before until. Otherwise it returns nil.
// It consumes nothing, and leaves the end of the connection for the next read to report.
func (f *Reader) Ahead(n int, until time.Time) []byte {
	if f.w-f.r < n {
		if f.stopped.Load() || f.failed != nil {
			return nil
		}
		f.before()
		f.want = n
		f.makeRoom(n)
	}
	for f.w-f.r < n {
		err := f.receiveAhead(until)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded), err == nil && f.err == syscall.EAGAIN:
			return nil
		case err == nil:
			err = f.received()
		}
		f.failed = err
		if err != nil {
			return nil
		}
	}
	return f.chunk.buf[f.r : f.r+n]
}

// restOfRecord is how long Ahead waits for the rest of a TLS record that has begun to arrive.
const restOfRecord = time.Millisecond

// receiveAhead works like receive, but stops waiting at until.
func (f *Reader) receiveAhead(until time.Time) error {
	now := time.Now()
	if f.raw != nil && !until.After(now) {
		return f.raw.Read(func(fd uintptr) bool {
			f.readFD(fd)
			return true
		})
	}
	defer f.setDeadline(time.Time{})
	if !until.After(now) {
		until = past
		if hasArrived(f.conn) { // TLS returns what it holds in any case
			until = now.Add(restOfRecord)
		}
	}
	return f.receiveUntil(until)
}
