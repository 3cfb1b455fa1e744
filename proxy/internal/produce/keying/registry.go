package keying

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
)

var keysNeedTheRegistry = notices.Notice{
	What:   "the ids of a topic's records can't be read while the Schema Registry gives no answer; producers get a retriable error, but with observe or acks=0 their messages are stored unchecked",
	Remedy: "the log says what is wrong; check SCHEMA_REGISTRY_URL and its login", Severe: true,
}

// registryTrouble is what all connections know of the registry's failures.
type registryTrouble struct {
	logged notices.Once
	waits  atomic.Int64 // from when on observedKeys waits for the registry again, by Clock.Now
}

// notice says that the keys of a batch can't be read for want of a schema.
func (r *registryTrouble) notice(s *Step, part *wire.ProducePartition, err error) {
	s.noticeRule(part, keysNeedTheRegistry)
	if topic := s.client.Topics.Name(part.Topic, part.TopicID); r.logged.ForName(topic) {
		s.client.Log().Error("the Schema Registry gives no schema for a topic's records", zap.String("topic", topic), zap.Error(err))
	}
}

// An answer waits for the registry for observePatience at most. If that was in vain, no answer waits
// for observePause. Observing must not slow producers down.
const (
	observePatience = time.Second
	observePause    = 30 * time.Second
)

// observedKeys returns the keys of a stored batch whose topic is only observed. If the registry gives no
// answer, it counts the records as unchecked, and ok is false.
func (s *Step) observedKeys(part *wire.ProducePartition, decoded *records.Batch, id *records.Identity) (got records.Keyed, ok bool) {
	got, err := decoded.ReadKeys(keyed.NoWait, id)
	if errors.Is(err, context.Canceled) && s.cfg.Clock.Now() >= s.cfg.registry.waits.Load() {
		ctx, cancel := context.WithTimeout(s.client.Ctx, observePatience)
		defer cancel()
		if got, err = decoded.ReadKeys(ctx, id); ctx.Err() == context.DeadlineExceeded {
			s.cfg.registry.waits.Store(s.cfg.Clock.Now() + int64(observePause))
		}
	}
	if err != nil {
		s.cfg.Stats.KeysUnchecked.Add(uint64(part.Batch.RecordCount))
		s.cfg.registry.notice(s, part, err)
	}
	return got, err == nil
}
