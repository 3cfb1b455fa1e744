// Package differential plays random histories of idempotent producers, directly into a
// partition of real Kafka and through Oncegate into another one. It compares all answers,
// and then the logs.
package differential

import (
	"fmt"
	"strings"

	"pgregory.net/rapid"

	"github.com/oncegate/oncegate/dedup/sequence"
)

// op is one thing that a producer does.
type op struct {
	kind     kind
	producer int
	epoch    int16
	first    int32
	count    int32
	// next is only for swap. It is the following batch, which is sent first, on the same
	// connection.
	next *op
}

type kind int

const (
	send    kind = iota // send a batch and read its answer
	lose                // send it, lose the connection before the answer, and send it again
	swap                // pipeline two batches in the wrong order
	restart             // Oncegate forgets everything
	evict               // Oncegate moves its idle windows to the cache
)

func (o op) String() string {
	batch := fmt.Sprintf("pid=%d epoch=%d seq=%d..%d", o.producer, o.epoch, o.first, o.last())
	switch o.kind {
	case lose:
		return "lose " + batch
	case swap:
		return "swap " + batch + " behind " + o.next.String()
	case restart:
		return "restart"
	case evict:
		return "evict"
	}
	return "batch " + batch
}

func (o op) last() int32 { return sequence.Add(o.first, int32(o.count)-1) }

type history []op

func (h history) String() string {
	var lines []string
	for _, o := range h {
		lines = append(lines, o.String())
	}
	return strings.Join(lines, "\n")
}

// producer is what the generator knows about a producer. It is enough to draw batches that
// are mostly right, and sometimes wrong in an interesting way.
type producer struct {
	epoch int16
	next  int32
	sent  []op
}

// draw returns a random history of n operations.
func draw(t *rapid.T, n int) history {
	producers := make([]producer, rapid.IntRange(1, 3).Draw(t, "producers"))
	for i := range producers {
		// Some start close to the highest sequence, so that they wrap.
		producers[i].next = rapid.SampledFrom([]int32{0, 0, 1<<31 - 5}).Draw(t, "start")
	}
	var h history
	for range n {
		h = append(h, drawOp(t, producers))
	}
	return h
}

func drawOp(t *rapid.T, producers []producer) op {
	i := rapid.IntRange(0, len(producers)-1).Draw(t, "producer")
	p := &producers[i]
	fresh := func() op {
		o := op{producer: i, epoch: p.epoch, first: p.next, count: rapid.Int32Range(1, 4).Draw(t, "count")}
		p.next = sequence.Next(o.last())
		p.sent = append(p.sent, o)
		return o
	}
	switch rapid.SampledFrom([]string{"new", "new", "new", "new", "retry", "retry", "old", "lose", "swap", "gap", "overlap", "bump", "bad bump", "zombie", "restart", "evict"}).Draw(t, "what") {
	case "retry", "old":
		if len(p.sent) == 0 {
			return fresh()
		}
		back := rapid.IntRange(1, min(len(p.sent), 9)).Draw(t, "back")
		o := p.sent[len(p.sent)-back]
		return o
	case "lose":
		o := fresh()
		o.kind = lose
		return o
	case "swap":
		first := fresh()
		second := fresh()
		first.kind, first.next = swap, &second
		return first
	case "gap":
		return op{producer: i, epoch: p.epoch, first: sequence.Add(p.next, 7), count: 2}
	case "overlap":
		if len(p.sent) == 0 {
			return fresh()
		}
		o := p.sent[len(p.sent)-1]
		o.count += rapid.Int32Range(1, 2).Draw(t, "more")
		return o
	case "bump":
		p.epoch++
		p.next, p.sent = 0, nil
		return fresh()
	case "bad bump":
		return op{producer: i, epoch: p.epoch + 1, first: 5, count: 1}
	case "zombie":
		if p.epoch == 0 {
			return fresh()
		}
		return op{producer: i, epoch: p.epoch - 1, first: p.next, count: 1}
	case "restart":
		return op{kind: restart}
	case "evict":
		return op{kind: evict}
	}
	return fresh()
}
