package idfilter

import (
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/test/steptest"
)

func TestCountingAllocatesNothing(t *testing.T) {
	w := steptest.NewWorld(t)
	table, err := idtable.New(idtable.Config{
		Rules:  []idtable.Rule{{Topics: steptest.Topic, By: records.ByHeader, Header: "id"}},
		Window: time.Hour, Bytes: 1 << 20, Journal: journal.Config{Dir: t.TempDir(), Log: w.Common.Log},
	})
	steptest.Expect(t, "error", err, nil)
	t.Cleanup(table.Close)
	c, s := w.Connect(), new(Step)
	s.Init(&Config{Common: w.Common, IDs: table}, c.Client, &c.View, &c.Ask, nil, nil)
	p := c.Read(steptest.Plain("1=a 2=b 1=other x"))
	batch := s.newBatch(idtable.Origin{Topic: steptest.Topic, TopicID: steptest.TopicID, Rule: table.Rules().Of(steptest.Topic), Producer: ids.Producer{ID: -1}})
	_, err = s.readBatch(p, 0, batch)
	steptest.Expect(t, "error", err, nil)
	s.store.Prepare(t.Context(), []*idtable.Batch{batch}, nil)
	table.SubmitIfCompared(batch, nil)
	table.SettleStored(batch, 40)
	count := func() {
		batch.Verdict.Claim.Slot.First++
		s.report.noticeLacking(&c.View.Partitions[0], batch.Rule, batch.WithoutID)
		s.report.countAcknowledged(batch)
	}
	for range 20_000 { // until the warnings are given, and the tables have their size
		count()
	}
	steptest.Expect(t, "allocations", testing.AllocsPerRun(100, count), 0)
}
