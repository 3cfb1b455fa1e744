package coalesce

import (
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

var lagNoticeAcks0 = notices.Notice{
	What:   "a client with acks=0 sends faster than its ids can be checked; each request takes a round trip, so its messages are stored later and later",
	Remedy: "let the client send larger batches (linger.ms)",
}

// lag records how long a client's requests have been waiting without a break.
type lag struct {
	since  int64 // when no request waited for the last time, by Clock.Now; 0 if there is no backlog
	delays int   // requests that were held up since
	last   int64 // when the last of them was held up
}

// watchLag is called before a request is routed. blocked reports whether the last one was held up.
func (c *Writer) watchLag(blocked, wantsResponse bool) {
	switch {
	case !blocked:
	case c.lag.since == 0 || !c.In.HasMore():
		c.lag = lag{since: c.Client.Common.Clock.Now()}
	default:
		c.noteDelay(wantsResponse)
	}
}

// noteDelay counts a request that has waited for others. It raises a notice if the backlog has lasted long.
func (c *Writer) noteDelay(wantsResponse bool) {
	now := c.Client.Common.Clock.Now()
	if c.lag.since == 0 || now-max(c.lag.since, c.lag.last) > int64(step.LagNoticeAfter) { // a single hang is no backlog, and neither is a pause
		c.lag = lag{since: now}
	}
	c.lag.last = now
	c.lag.delays++
	switch {
	case c.lag.delays < step.MinLagDelays || now-c.lag.since < int64(step.LagNoticeAfter):
	case wantsResponse:
		c.Client.NoticeOnce(step.LagNotice)
	default:
		c.Client.NoticeOnce(lagNoticeAcks0)
	}
}
