package upstream

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/fake"
)

// The log is read from a given time on, and its batches come with their headers.
func TestLogIsRead(t *testing.T) {
	t.Parallel()
	k := fake.Start(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "orders"))
	cfg, _ := configFor(k.ListenAddrs()...)
	c := run(t, cfg)
	client, err := kgo.NewClient(kgo.SeedBrokers(k.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	const batches, size = 5, 3
	begins := time.Now().Truncate(time.Millisecond)
	for b := range batches {
		var records []*kgo.Record
		for range size {
			records = append(records, &kgo.Record{Value: []byte("x"), Timestamp: begins.Add(time.Duration(b) * time.Second)})
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for since, want := range map[time.Duration]int64{-time.Hour: 0, 0: 0, 3 * time.Second: 3 * size, time.Hour: batches * size} {
		if got, err := c.offsetSince("orders", 0, begins.Add(since)); err != nil || got != want {
			t.Errorf("since %v: offset %d, %v, want %d", since, got, err, want)
		}
	}
	log, err := c.readLog(t.Context(), "orders", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer log.close()
	var seen []string
	from, reads := int64(2*size), 0
	for ; ; reads++ {
		behind, err := log.committed(t.Context(), from, func(h *wire.BatchHeader, _ []byte) {
			seen = append(seen, fmt.Sprintf("%d..%d@%d", h.BaseSequence, h.LastSequence(), h.BaseOffset))
		})
		if err != nil {
			t.Fatal(err)
		}
		if behind == from {
			break
		}
		from = behind
	}
	if got, want := fmt.Sprint(seen), "[6..8@6 9..11@9 12..14@12]"; got != want || from != batches*size || reads == 0 {
		t.Errorf("got %s, want %s, up to offset %d, in %d reads", got, want, from, reads)
	}
	for _, where := range []struct {
		topic string
		from  int64
	}{{"orders", 1000}, {"nobody's", 0}} {
		log, err := c.readLog(t.Context(), where.topic, 0)
		if err == nil {
			_, err = log.committed(t.Context(), where.from, func(_ *wire.BatchHeader, _ []byte) { t.Error("got a batch, want none") })
			log.close()
		}
		if err == nil || !strings.Contains(err.Error(), where.topic+"/0") {
			t.Errorf("%v: %v", where, err)
		}
	}
}

// A broker may cut off the last batch. Reading ends at a batch with a wrong length.
func TestHeadersOfIncompleteBatches(t *testing.T) {
	t.Parallel()
	batch := make([]byte, wire.BatchHeaderLen)
	batch[7], batch[11], batch[16], batch[26], batch[60] = 40, wire.BatchHeaderLen-12, 2, 4, 5 // offset, length, magic, last offset delta, records
	n := 0
	each := func(_ *wire.BatchHeader, _ []byte) { n++ }
	if behind := headers(append(append([]byte(nil), batch...), batch[:30]...), each); behind != 45 || n != 1 {
		t.Errorf("%d batches, up to offset %d", n, behind)
	}
	compacted := append([]byte(nil), batch...)
	compacted[60] = 3
	if behind := headers(compacted, each); behind != 45 || n != 2 {
		t.Errorf("%d batches with a compacted one, up to offset %d", n, behind)
	}
	for _, length := range []byte{0, 0xff} {
		lie := append([]byte(nil), batch...)
		lie[8], lie[11] = length, length
		if behind := headers(lie, each); behind != 0 || n != 2 {
			t.Errorf("length byte %#x: %d batches, up to offset %d", length, n, behind)
		}
	}
}
