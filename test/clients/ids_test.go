package clients

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// A program sends every other message. Then it runs again and sends all of them, so its batches mix
// old and new ones. Meanwhile Kafka's answers get lost. With keys, every library gets its successes,
// and each message is stored once.
func TestIDs(t *testing.T) {
	kafka.Require(t)
	libraries, codecs := chosen(t)
	w := &world{cluster: kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1})}
	plan := w.breakFar(t, lost)
	g := gate.Start(t, binary, w.cluster.FaultyBootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS=keyed-* content enforce", "IDEMPOTENCY_WINDOW=1h")
	if stored := w.runTwice(t, g, &cell{library: FranzGo}, "control"); stored != records+records/2 {
		t.Errorf("without keys, %d records are stored, want %d", stored, records+records/2)
	}
	t.Run("keyed", func(t *testing.T) {
		for n, c := range cells(lostAcks, libraries, []bool{false, true}, codecs) {
			t.Run(c.name(), func(t *testing.T) {
				t.Parallel()
				if stored := w.runTwice(t, g, c, fmt.Sprint("keyed-", n)); stored != records {
					t.Errorf("%d records are stored, want %d", stored, records)
				}
			})
		}
	})
	if plan.Count() == 0 {
		t.Error("no fault happened")
	}
}

// runTwice returns how many records a new topic holds after both runs. None may be missing.
func (w *world) runTwice(t *testing.T, g *gate.Gate, c *cell, topic string) (stored int) {
	t.Helper()
	w.cluster.CreateTopic(t, topic, 1, nil)
	job := Job{Bootstrap: []string{g.Bootstrap()}, Topic: topic, Client: topic, Idempotent: c.idempotent, Codec: c.codec}
	sendEvery(t, 2, c.library, job)
	sendEvery(t, 1, c.library, job)
	log, values := w.read(t, topic), make(map[string]bool)
	for _, e := range log {
		values[string(e.Value)] = true
	}
	if len(values) != records {
		t.Errorf("%d of %d messages are stored", len(values), records)
	}
	return len(log)
}

// sendEvery sends every nth record. Each must get a success.
func sendEvery(t *testing.T, nth int64, l Library, j Job) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), produceLimit)
	defer cancel()
	var acked atomic.Int64
	p, err := l.Start(ctx, j, func(a Answer) {
		if a.Err != nil {
			t.Errorf("record %d: %v", a.Seq, a.Err)
			return
		}
		acked.Add(1)
	})
	if err != nil {
		t.Fatal(err)
	}
	for seq := int64(0); seq < records && p.Send(0, j.Client, seq) == nil; seq += nth { // Close says why it failed
		if seq%burst == 0 {
			time.Sleep(pause)
		}
	}
	if err := p.Close(); err != nil || acked.Load() != records/nth {
		t.Errorf("%d of %d records are acknowledged: %v", acked.Load(), records/nth, err)
	}
}
