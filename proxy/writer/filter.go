package writer

// filter runs the Owner's filter on the jobs of a round, in another goroutine. The lock is held.
//
// The filter needs a deep stack. Growing a new one for each single message is costly. So one goroutine
// stays for the next round. Watch ends it, since an idle connection should not keep that memory.
func (s *Set) filter(jobs []*Job) {
	if s.idleFilter != nil {
		s.idleFilter <- jobs
		s.idleFilter = nil
		return
	}
	next := make(chan []*Job, 1)
	next <- jobs
	s.background(func() {
		for jobs := range next {
			s.owner.Filter(jobs)
			s.keepIdleFilter(next)
		}
	})
}

// keepIdleFilter keeps the goroutine that reads next, or ends it if it is not needed.
func (s *Set) keepIdleFilter(next chan<- []*Job) {
	s.conn.Lock()
	defer s.conn.Unlock()
	if s.closed || s.idleFilter != nil {
		close(next)
		return
	}
	s.idleFilter = next
}

// endIdleFilter ends the goroutine that waits for a round, if there is one. The lock is held.
func (s *Set) endIdleFilter() {
	if s.idleFilter != nil {
		close(s.idleFilter)
		s.idleFilter = nil
	}
}
