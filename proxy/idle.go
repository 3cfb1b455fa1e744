package proxy

// quiet is the time since which a client has sent no request and waits for no answer.
type quiet struct {
	reads int64 // the session's reads when it was last checked
	since int64
}

// isIdle reports whether a client has been quiet for too long; mu is held. A connection that
// has sent no request yet gets less time, since clients introduce themselves at once.
func (s *session) isIdle(now int64) bool {
	if s.reads == 0 || s.reads != s.quiet.reads || s.pending.size > 0 || s.serving {
		s.quiet = quiet{s.reads, now}
	}
	limit := s.proxy.cfg.MaxIdle
	if s.reads == 1 {
		limit = min(limit, s.proxy.cfg.FrameTimeout)
	}
	return limit > 0 && now-s.quiet.since > int64(limit)
}
