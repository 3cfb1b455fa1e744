package step

import (
	"time"

	"github.com/oncegate/oncegate/proxy/internal/report/notices"
)

// LagNoticeAfter is how long a client's requests may wait without a break before Oncegate raises LagNotice.
const LagNoticeAfter = 5 * time.Second

// MinLagDelays is how many requests must have been held up by then. One slow response is no backlog.
const MinLagDelays = 10

// LagNotice names a client that falls further and further behind.
var LagNotice = notices.Notice{
	What:   "a client sends faster than Oncegate can write for it, and its messages wait longer and longer; each round trip to Kafka or the store takes only so many batches of a partition",
	Remedy: "if Kafka itself keeps up, use more partitions, or let the client send larger batches (linger.ms, batch.size)",
}
