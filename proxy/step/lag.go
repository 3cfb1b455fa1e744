package step

import (
	"time"
)

// LagNoticeAfter is how long a client's requests may wait without a break before Oncegate raises notice.ClientLags.
const LagNoticeAfter = 5 * time.Second

// MinLagDelays is how many requests must have been held up by then. One slow response is no backlog.
const MinLagDelays = 10
