package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
)

// A client asks for no answers (acks=0), and closes the connection right after its last
// write, like a short program that logs something. Kafka stores everything that it can read
// from the closed connection. Oncegate must do the same.
func TestUnansweredAreStored(t *testing.T) {
	kafka.RequireTools(t, missing())
	c := startKafka(t, kafka.Options{Version: kafka.V44, Brokers: 1})
	g := startGate(t, c.Bootstrap(), "127.0.0.1")
	const records = 1000
	for _, each := range []int{records, 50, 1} { // records on each connection
		for _, way := range []string{"direct", "oncegate"} {
			t.Run(fmt.Sprintf("%d connections, %s", records/each, way), func(t *testing.T) {
				topic := fmt.Sprintf("unanswered-%d", topics.Add(1))
				c.CreateTopic(t, topic, 1, nil)
				addr := c.Broker(1).Addr(kafka.Direct)
				if way == "oncegate" {
					addr = fmt.Sprintf("127.0.0.1:%d", g.Port+2)
				}
				for from := 0; from < records; from += each {
					writeAndClose(t, addr, topic, from, each)
				}
				n := settled(t, c, topic, records)
				t.Logf("%d of %d records are stored", n, records)
				if n != records {
					t.Fail()
				}
			})
		}
	}
}

// writeAndClose writes records one by one, and closes without a pause.
func writeAndClose(t *testing.T, addr, topic string, from, count int) {
	t.Helper()
	conn, err := raw.Dial(addr, 30*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for i := range count {
		req := raw.Request(&raw.Batch{Topic: topic, PID: -1, Epoch: -1, First: -1, Values: [][]byte{fmt.Append(nil, "record ", from+i)}})
		req.Acks = 0
		if _, err := conn.Send(req); err != nil {
			t.Fatal(err)
		}
	}
}

// settled returns how many records a topic holds, once it holds want or has stopped
// growing.
func settled(t *testing.T, c *kafka.Cluster, topic string, want int64) (n int64) {
	t.Helper()
	for quiet := 0; quiet < 30; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		ends, err := c.Admin().ListEndOffsets(ctx, topic)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		end, _ := ends.Lookup(topic, 0)
		quiet++
		if end.Offset != n {
			n, quiet = end.Offset, 0
		}
		if n >= want {
			quiet = max(quiet, 25) // wait a little longer, in case there are too many
		}
	}
	return n
}
