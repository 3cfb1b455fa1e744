package recipes

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// orders returns the input of a stream processor. The orders are equal but for their ids.
func orders(ids []string) (lines []string) {
	for _, id := range ids {
		lines = append(lines, fmt.Sprintf(`{"id":%q,"amount":1250}`, id))
	}
	return lines
}

// write sends values straight to Kafka, without compression, which not every program can read.
func (tp *topic) write(t *testing.T, values []string) {
	t.Helper()
	producer, err := kgo.NewClient(kgo.SeedBrokers(tp.cluster.Bootstrap()...), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: tp.name, Value: []byte(v)})
	}
	if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// ids returns the field id of each record's JSON.
func (tp *topic) ids(t *testing.T) []string {
	t.Helper()
	return tp.names(t, func(r *kgo.Record) string {
		var event struct{ ID string }
		if err := json.Unmarshal(r.Value, &event); err != nil {
			t.Fatalf("%v: %s", err, r.Value)
		}
		return event.ID
	})
}

// awaitAll waits until the program has sent each of these ids to a topic.
func (p *program) awaitAll(t *testing.T, to *topic, ids []string) {
	t.Helper()
	p.await(t, fmt.Sprint(len(ids), " events are stored"), func() bool { return count(ids, to.ids(t)).missing == 0 })
}
