package receipts

import (
	"context"
	"errors"
	"testing"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
)

// While brokers restart, clients retry quickly, and every search fails. Oncegate must not give up
// on a copy for that, or its retry would be stored again.
func TestSearchesThatFail(t *testing.T) {
	for failure, givesUp := range map[error]bool{
		kafkalog.ErrNotCommitted:       false,
		sarama.ErrLeaderNotAvailable:   false,
		errors.New("the log is wrong"): true,
	} {
		r := New(Config{Memory: 1 << 20, Log: zap.NewNop()})
		var c *stamp.Copy
		r.change(func(t *stamp.Table) {
			c = t.Open(place, stamp.Slot{}, stamp.Taken, unknownOffset, 0)
			t.Read(c, []stamp.Record{{Sum: 1}})
		})
		find := func(context.Context, kafkalog.Search) (kafkalog.Found, error) {
			return kafkalog.Found{}, failure
		}
		for range MaxSearches {
			_, _ = r.Search(t.Context(), c, nil, "orders", find, zap.NewNop())
		}
		if c.Gone() != givesUp {
			t.Errorf("%v: gave up: %t", failure, c.Gone())
		}
	}
}
