package idreport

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
	c := w.Connect()
	rep := New(&Config{Common: w.Common, IDs: table}, c.Client)
	c.Read(steptest.Plain("1=a 2=b 1=other x"))
	batch := table.NewBatch(idtable.Origin{Topic: steptest.Topic, TopicID: steptest.TopicID, Rule: table.Rules().Of(steptest.Topic), Producer: ids.Producer{ID: -1}})
	got, err := table.Read(t.Context(), c.View.RecordsOf(0), &batch.Identity, func() {})
	steptest.Expect(t, "error", err, nil)
	table.SetContent(batch, &got, idtable.Policy{})
	got.Batch.Release()
	table.Lookups.LookUp(t.Context(), []*idtable.Batch{batch}, nil)
	table.SubmitIfCompared(batch, nil)
	table.SettleStored(batch, 40)
	count := func() {
		batch.Verdict.Claim.Slot.First++
		rep.NoticeLacking(&c.View.Partitions[0], batch.Rule, batch.WithoutID)
		rep.CountAcknowledged(batch, nil)
	}
	for range 20_000 { // until the warnings are given, and the tables have their size
		count()
	}
	steptest.Expect(t, "allocations", testing.AllocsPerRun(100, count), 0)
}
