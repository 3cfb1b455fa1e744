package notices

import (
	"sync/atomic"
	"time"
)

// Sometimes limits a warning whose cause may come thousands of times. It is logged again and again, since the status
// page ends its notice after a minute without one. The zero value is ready for use.
type Sometimes struct {
	last atomic.Int64 // in nanoseconds since 1970
}

const repeatAfter = 20 * time.Second

// Allow reports whether the warning should be logged now. If so, it returns false for the next repeatAfter.
func (s *Sometimes) Allow(now time.Time) bool {
	last := s.last.Load()
	return now.UnixNano()-last >= int64(repeatAfter) && s.last.CompareAndSwap(last, now.UnixNano())
}
