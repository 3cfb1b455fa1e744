package e2e

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/tier"
)

func TestKafkaWithoutIdempotenceWithFranzGo_Alone(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	withoutIdempotence(t, []string{"franz-go"})
}

func TestKafkaWithoutIdempotence_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	withoutIdempotence(t, clients)
}

// withoutIdempotence gives Kafka no producer ids, so it can't recognise retries. Oncegate does it alone.
func withoutIdempotence(t *testing.T, clients []string) {
	s := scenario{
		cluster: newest.Get(t), clients: clients, records: 500, pace: time.Millisecond, near: lostAcks, far: lostAcks,
		env: []string{"UPSTREAM_IDEMPOTENCE=none"},
	}
	s.control(t)
	s.through(t, "both hops", func(t *testing.T, r *run) {
		answeredRetries(t, r)
		sentAgain(t, r)
	})
}
