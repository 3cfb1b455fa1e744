package acks0

import (
	"fmt"
	"testing"

	"github.com/oncegate/oncegate/internal/produceerr"
)

// event is what can happen in one attempt.
type event struct {
	name     string
	code     int16
	broke    bool // no answer has come
	inLeader bool // the leader has the batch afterwards, or its connection has broken
}

var events = []event{
	{name: "success", inLeader: true},
	{name: "a broken connection", broke: true, inLeader: true},
	{name: "NOT_LEADER_OR_FOLLOWER", code: 6},
	{name: "REQUEST_TIMED_OUT", code: 7, inLeader: true},
	{name: "MESSAGE_TOO_LARGE", code: 10},
	{name: "NOT_ENOUGH_REPLICAS", code: 19},
	{name: "NOT_ENOUGH_REPLICAS_AFTER_APPEND", code: 20, inLeader: true},
	{name: "OUT_OF_ORDER_SEQUENCE_NUMBER", code: 45},
}

// After each series of answers, the attempts end. A batch that the leader has is not forwarded, which would
// store it twice. Any other batch is forwarded, unless Kafka alone would have refused it, too.
func TestEverySeriesOfAnswers(t *testing.T) {
	ends := make(map[Action]int)
	var try func(b Batch, inLeader bool, history []string)
	try = func(before Batch, inLeader bool, history []string) {
		if len(history) == MaxAttempts {
			t.Fatalf("still tried after %q", history)
		}
		for _, e := range events {
			b, refused := before, false
			if e.broke {
				b.ConnectionBroke()
			} else {
				refused = b.Answered(produceerr.Of(produceerr.Response{Code: e.code, Offset: -1, Slot: produceerr.Mixed}))
			}
			b.EndAttempt(0, false)
			has, history := inLeader || e.inLeader, append(history[:len(history):len(history)], e.name)
			ends[b.Next]++
			switch {
			case refused != (e.code == 10):
				t.Errorf("after %q, refused is %t", history, refused)
			case b.Next == Write:
				try(b, has, history)
			case b.Next == GiveUp && has:
				t.Errorf("stored twice after %q", history)
			case b.Next == Done && !has && !refused:
				t.Errorf("lost after %q", history)
			}
		}
	}
	try(Batch{}, false, nil)
	if ends[Done] == 0 || ends[GiveUp] == 0 {
		t.Errorf("not all ends were reached: %v", ends)
	}
}

func TestRecordsWithoutAnIDAreNotSentAgain(t *testing.T) {
	var b Batch
	b.Answered(produceerr.OfCode(6))
	b.StopRetries()
	b.EndAttempt(0, false)
	if b.Next != Done {
		t.Errorf("the next action is %d, want Done", b.Next)
	}
}

func TestPauses(t *testing.T) {
	for _, c := range []struct {
		code        int16
		took, pause int64
	}{
		{code: 0, took: 9000},                  // it is stored
		{code: 6, took: 2000},                  // it is tried again
		{code: 19, took: 10, pause: 1000},      // too few replicas
		{code: 6, took: 6000, pause: 24_000},   // out of time
		{code: 6, took: 60_000, pause: 30_000}, // the longest
	} {
		t.Run(fmt.Sprintf("error %d after %d ms", c.code, c.took), func(t *testing.T) {
			var b Batch
			b.Answered(produceerr.OfCode(c.code))
			if got := b.EndAttempt(c.took, false); got != c.pause {
				t.Errorf("paused for %d ms, want %d", got, c.pause)
			}
		})
	}
}
