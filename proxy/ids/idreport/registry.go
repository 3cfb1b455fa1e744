package idreport

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/report/notices"
)

// This file deals with a Schema Registry that does not answer. A rule needs it to read an id from an Avro value.

// registryFailures holds what all connections know about failures of the Schema Registry.
type registryFailures struct {
	logged      notices.Once
	pausedUntil atomic.Int64 // before this time of Clock.Now, readObservedIDs does not wait for the registry
}

// NoticeNoSchema gives a notice that the ids of a batch can't be read because its schema is not available. It logs the cause only
// the first time for each topic.
func (rep *Reporter) NoticeNoSchema(topic string, err error) {
	rep.NoticeRule(topic, notice.RuleNeedsRegistry)
	isFirst := rep.cfg.registry.logged.ForName(topic)
	if isFirst {
		notice.NoSchema.Log(rep.client.Log(), zap.String("topic", topic), zap.Error(err))
	}
}

// Observing must not slow producers down. So a response waits for the registry for observeTimeout at most. After
// such a timeout, no response waits for it during observePause.
const (
	observeTimeout = time.Second
	observePause   = 30 * time.Second
)

// readObservedIDs returns the ids of a stored batch whose rule only observes. The client's response waits for this, so it waits
// only briefly for a schema. Without the schema, it counts the records as unchecked, gives a notice, and ok is false.
func (rep *Reporter) readObservedIDs(part *wire.ProducePartition, decoded *records.Batch, id *records.Identity) (got records.Identified, ok bool) {
	got, err := decoded.ReadIDs(idtable.NoWait, id)
	lacksSchema := errors.Is(err, context.Canceled) // NoWait uses only the schemas that are known already
	if lacksSchema && rep.cfg.Clock.Now() >= rep.cfg.registry.pausedUntil.Load() {
		ctx, cancel := context.WithTimeout(rep.client.Ctx, observeTimeout)
		defer cancel()
		got, err = decoded.ReadIDs(ctx, id)
		if ctx.Err() == context.DeadlineExceeded {
			rep.cfg.registry.pausedUntil.Store(rep.cfg.Clock.Now() + int64(observePause))
		}
	}
	if err != nil {
		rep.cfg.Stats.IDsUnchecked.Add(uint64(part.Batch.RecordCount))
		rep.NoticeNoSchema(rep.TopicOf(part), err)
	}
	return got, err == nil
}
