package proxy

import "github.com/oncegate/oncegate/proxy/internal/notices"

// notice says once that protection is off or weaker than the user has asked for: in the log and
// on the status page. A repeat is cheap.
func (s *session) notice(n notices.Notice) { s.proxy.notices.Say(s.log(), n) }
