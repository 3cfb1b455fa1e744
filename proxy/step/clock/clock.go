// Package clock measures the time since the proxy's start. Unlike the wall clock, it never jumps.
package clock

import (
	"sync/atomic"
	"time"
)

// Clock counts from the proxy's start.
type Clock struct {
	started time.Time
	coarse  atomic.Uint32 // seconds since started
}

// New returns a clock that starts now.
func New() *Clock { return &Clock{started: time.Now()} }

// Now returns the time since the start, in nanoseconds.
func (c *Clock) Now() int64 { return int64(time.Since(c.started)) }

// Seconds returns the time from the start to the last Tick. It is cheap to read, and exact enough
// for windows.
func (c *Clock) Seconds() uint32 { return c.coarse.Load() }

// Tick brings Seconds up to date, and returns it.
func (c *Clock) Tick() uint32 {
	now := uint32(time.Since(c.started) / time.Second)
	c.coarse.Store(now)
	return now
}

// At converts a result of Seconds to a time.
func (c *Clock) At(seconds uint32) time.Time {
	return c.started.Add(time.Duration(seconds) * time.Second)
}

// After returns the time that lies d after a result of Now.
func (c *Clock) After(then int64, d time.Duration) time.Time {
	return c.started.Add(time.Duration(then) + d)
}
