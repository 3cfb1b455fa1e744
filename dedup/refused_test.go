package dedup

import "testing"

func TestRefusedProducersAreLimited(t *testing.T) {
	table := NewTable(Options{})
	for id := range int64(10 * maxRefused) {
		b := &Batch{Topic: 1, ProducerID: id}
		table.Submit(b, 0)
		table.Failed(b, CodeUnknownTopicOrPartition, 0, nil)
	}
	table.Sweep(1, 10*maxRefused)
	if n := table.Stats().Windows; n != maxRefused {
		t.Errorf("%d windows are kept", n)
	}
}
