package e2e

import (
	"fmt"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// After a restart, a broker remembers only the newest batch of each producer. It refuses the
// retry of an older one as out of order, and clients then store its records again, or stop
// for good. Oncegate finds the batch in the log and acknowledges the retry.
func TestRetryAfterTheBrokerStartedAgain_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	c := kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1})
	o := startOncegate(t, c.Bootstrap(), "127.0.0.1")
	ways := []struct {
		topic string
		dial  func() *raw.Conn
		want  string
		pid   int64
	}{
		{topic: "direct", dial: func() *raw.Conn { return dialRaw(t, c.Broker(1).Addr(kafka.Direct)) }, want: "[{45 -1} {45 -1} {45 -1} {45 -1} {0 4}]"},
		{topic: "gated", dial: func() *raw.Conn { return o.at(t, 1) }, want: "[{0 0} {0 1} {0 2} {0 3} {0 4}]"},
	}
	for i := range ways {
		w := &ways[i]
		c.CreateTopic(t, w.topic, 1, nil)
		conn := w.dial()
		metadata(t, conn, w.topic)
		w.pid = newPID(t, conn)
		if got := fmt.Sprint(pipeline(t, conn, w.topic, w.pid)); got != "[{0 0} {0 1} {0 2} {0 3} {0 4}]" {
			t.Fatalf("%s: %s", w.topic, got)
		}
	}
	c.Broker(1).Kill()
	if err := c.Broker(1).Start(); err != nil {
		t.Fatal(err)
	}
	for _, w := range ways { // no client has read its answers, so all send again
		conn := w.dial()
		metadata(t, conn, w.topic)
		if got := fmt.Sprint(pipeline(t, conn, w.topic, w.pid)); got != w.want {
			t.Errorf("%s: the retries are answered %s, want %s", w.topic, got, w.want)
		}
		if end := endOffset(t, c, w.topic); end != 5 {
			t.Errorf("%s: the log ends at %d", w.topic, end)
		}
	}
	// A new Oncegate remembers nothing. It still distinguishes a gap from a retry, and
	// doesn't go on searching until it gives up.
	conn := startOncegate(t, c.Bootstrap(), "127.0.0.1", "UPSTREAM_GIVE_UP=10m").at(t, 1)
	metadata(t, conn, "gated")
	r, err := conn.Ask(raw.Request(one("gated", ways[1].pid, 9, "9")))
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(raw.AnswerOf(r)); got != "{45 -1}" {
		t.Errorf("a gap is answered %s", got)
	}
}

// pipeline sends five batches at once, and returns their answers.
func pipeline(t *testing.T, conn *raw.Conn, topic string, pid int64) (got []raw.Answer) {
	t.Helper()
	var ids []int32
	for i := range int32(5) {
		id, err := conn.Send(raw.Request(one(topic, pid, i, fmt.Sprint(i))))
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, id)
	}
	for _, id := range ids {
		r, err := conn.Receive(raw.Request(one(topic, pid, 0, "")), id)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, raw.AnswerOf(r))
	}
	return got
}
