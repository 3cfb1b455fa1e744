package redisstore

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestATopicsTimeIsNotPolled(t *testing.T) {
	t.Parallel()
	server, ctx := redis.Start(t), t.Context()
	store, err := Open(Config{Addresses: []string{server.Addr}, Window: time.Hour, Bytes: 1 << 20, Log: zap.NewNop(), Timeout: wait.Limit})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	s, topic := store.hidden.(*backend), Enforced{Identity: 7}
	wait.Until(t, "the store answers", func() bool { return s.since.Load() != 0 && s.down.Load() == nil })
	isRenewed := func() bool {
		if err := s.syncChecked(ctx); err != nil {
			t.Fatal(err)
		}
		return s.client().Exists(ctx, nameOfChecked(topic.Topic)).Val() == 1
	}
	// Another Oncegate does this when it writes unchecked.
	void := func(since int64) {
		wait.Until(t, "the clock has moved", func() bool { return time.Now().UnixMilli() > since })
		server.Do(t, "del", nameOfChecked(topic.Topic))
	}

	first := ReadChecked(ctx, store, topic)
	if !s.isCheckedCurrent(ctx, topic) || ReadChecked(ctx, store, topic) != first {
		t.Error("an unchanged time is not recognised")
	}
	void(first)
	if isRenewed() {
		t.Error("a look for the page has started the polling")
	}
	second := ReadChecked(ctx, store, topic)
	if first >= second {
		t.Errorf("the time %d is stale after %d", second, first)
	}
}
