package redisstore

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/replay"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// The store's script changes a barrier as the core does.
func TestBarriersFollowTheCore(t *testing.T) {
	t.Parallel()
	s, err := openBackend(Config{Addresses: []string{redis.Start(t).Addr}, Window: time.Hour, Bytes: 1 << 20, Log: zap.NewNop(), Timeout: wait.Limit})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	r := rand.New(rand.NewPCG(1, 2))
	want := replay.Barrier{By: replay.Stamp{ProducerID: -1}}
	for range 300 {
		c := replay.Change{RecordKey: 1, Token: 1<<63 + r.Uint64N(3), Closes: r.IntN(2) == 0, By: replay.Stamp{ProducerID: r.Int64N(3) - 1}}
		if c.By.ProducerID >= 0 {
			c.By.Sequence = []int32{0, 5, 1<<31 - 1}[r.IntN(3)]
		}
		c.End, c.Last = max(0, want.End+r.Int64N(5)-2)|1<<40, replay.ID{r.Uint64(), r.Uint64()}
		c.Newer = r.Int64N(1 << 41)
		u := &update{barriers: []replay.Change{c}, names: []string{nameOfBarrier(Partition{}, 1)}, until: time.Now().Add(time.Hour)}
		query := []BarrierQuery{{RecordKey: 1}}
		if err := errors.Join(s.send(t.Context(), []*update{u}, func(goredis.Pipeliner) {}), s.ReadBarriers(t.Context(), query)); err != nil {
			t.Fatal(err)
		}
		want = want.With(c)
		if got := query[0].Barrier; got.Open != want.Open || got.End != want.End || got.Newer != want.Newer || got.Last != want.Last || got.By != want.By {
			t.Fatalf("after %+v, the store has %+v, want %+v", c, got, want)
		}
	}
}
