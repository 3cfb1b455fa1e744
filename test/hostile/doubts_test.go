package hostile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/bench/null"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// leaver is an Oncegate whose clients leave before they have their answers.
type leaver struct {
	*gate.Gate
	stored, left chan struct{}
}

func startLeaver(t *testing.T, env ...string) *leaver {
	t.Helper()
	l := &leaver{stored: make(chan struct{}), left: make(chan struct{})}
	broker := tap.Before(t, startBroker(t), tap.EachRequest(func(x *tap.Exchange) {
		answer := x.Forward()
		if x.Key == kmsg.Produce {
			select {
			case l.stored <- struct{}{}:
				<-l.left
			case <-t.Context().Done():
			}
		}
		x.Answer(answer)
	}))
	l.Gate = startGateBefore(t, broker, env...)
	return l
}

// sendAndLeave sends a batch. If that reaches the broker, the client closes its connection before
// the answer. sendAndLeave returns when Oncegate is done with the connection.
func (l *leaver) sendAndLeave(t *testing.T, batch []byte) {
	t.Helper()
	c, err := raw.Dial(l.Bootstrap(), wait.Limit)
	if err != nil {
		t.Fatal(err)
	}
	req := raw.Request(&raw.Batch{Topic: null.Topic})
	req.Topics[0].Partitions[0].Records = batch
	answered := make(chan error, 1)
	go func() {
		_, err := c.Ask(req)
		answered <- err
	}()
	select {
	case <-l.stored:
		c.Close()
		l.left <- struct{}{}
	case err := <-answered:
		c.Close()
		if err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, "the session has ended", func() bool { return l.Metric(t, "oncegate_connections") == 0 })
}

// mustHaveDoubted fails unless Oncegate had to expect retries.
func (l *leaver) mustHaveDoubted(t *testing.T) {
	t.Helper()
	if l.Metric(t, "oncegate_doubts_total") == 0 {
		t.Error("no batch was in doubt, so the test has shown nothing")
	}
}

// Clients send batches with as many tiny records as fit into a few kilobytes, and close the
// connection each time. Oncegate remembers such batches, since they may be sent again. It must
// forget them before they take too much memory.
func TestManyTinyRecordsInDoubt(t *testing.T) {
	batch := tinyRecords(t, 1<<18)
	mustFit(t, 192<<10, func() int {
		g := startLeaver(t, "MEMORY_BUDGET_BYTES=64MiB", "MAX_FRAME_BYTES=4MiB")
		before := usageOf(t, g.Gate)
		most := peak(t, g.Gate)
		for n := range 40 {
			binary.BigEndian.PutUint64(batch[27:], uint64(n)) // other timestamps
			binary.BigEndian.PutUint64(batch[35:], uint64(n))
			wire.SealBatch(batch)
			g.sendAndLeave(t, batch)
		}
		g.mustHaveDoubted(t)
		return most() - before.rss
	})
}

// tinyRecords returns a batch of n empty records, compressed with gzip.
func tinyRecords(t *testing.T, n int) []byte {
	t.Helper()
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	for i := range n {
		record := binary.AppendVarint([]byte{0, 0}, int64(i)) // attributes, timestamp and offset deltas
		record = append(record, 1, 1, 0)                      // no key, no value, no headers
		w.Write(append(binary.AppendVarint(nil, int64(len(record))), record...))
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return gzipBatch(packed.Bytes(), n)
}
