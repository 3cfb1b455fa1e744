package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/test/kit/java"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// abortedOneIn is how many of produceTransactions' transactions are aborted.
const abortedOneIn = 4

// produceTransactions writes in transactions of ten records. A control run has none, since
// transactions need idempotence.
func produceTransactions(ctx context.Context, w workload) error {
	if !w.idempotent {
		return produceJava(ctx, w)
	}
	for i := range w.count {
		w.answers.Sent(referee.Record{Client: w.client, Seq: int64(i)})
	}
	program := java.Program{Name: "transactions", Args: map[string]string{
		"bootstrap.servers": strings.Join(w.bootstrap, ","), "topic": w.topic, "client": w.client, "transactional.id": w.topic,
		"count": fmt.Sprint(w.count), "partitions": fmt.Sprint(partitions), "size": "10", "abort": fmt.Sprint(abortedOneIn),
		"request.timeout.ms": fmt.Sprint(requestTimeout.Milliseconds()),
	}}
	return program.Run(ctx, func(e java.Event) { answerJava(w.answers, e) })
}

// Transactions go through Oncegate while acknowledgements get lost on both hops. Committed
// records must be stored once, and aborted ones must not be visible.
func TestTransactions_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	const records = 1200
	s := scenario{
		cluster: newest.Get(t), clients: []string{"transactions"}, records: records, aborted: records / abortedOneIn,
		near: lostAcks, far: lostAcks,
	}
	s.control(t)
	s.through(t, "oncegate", nil)
}

// A second producer with the same transactional id fences the first. That must also work
// through Oncegate.
func TestZombieIsFenced_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	c := newest.Get(t)
	o := startOncegate(t, c.Bootstrap(), "127.0.0.1")
	topic := newTopic(t, c)
	a := newAnswers(t)
	const size = 10
	for i := range 2 * size {
		a.Sent(referee.Record{Client: "f", Seq: int64(i)})
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	fenced := 0
	program := java.Program{Name: "fence", Args: map[string]string{
		"bootstrap.servers": o.Bootstrap(), "topic": topic, "client": "f", "transactional.id": topic, "size": fmt.Sprint(size),
	}}
	err := program.Run(ctx, func(e java.Event) {
		answerJava(a, e)
		if e.Event == "fenced" {
			fenced++
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if fenced != 1 {
		t.Errorf("%d producers were fenced", fenced)
	}
	r := checkLog(t, c, topic, a.History)
	mustBeClean(t, r, 2*size, size)
	if r.Aborted != size {
		t.Errorf("%d records of the zombie are stored and aborted, not %d", r.Aborted, size)
	}
}
