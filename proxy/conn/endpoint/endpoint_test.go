package endpoint

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/upstream"
)

// newKafka returns a cluster that is never dialled.
func newKafka() *Kafka {
	var cfg upstream.Config
	dialer := upstream.NewDialer(cfg)
	return NewKafka(dialer, upstream.NewCluster(cfg, dialer), nil, zap.NewNop())
}

func TestBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Breaker
		expect := func(when string, open bool) {
			t.Helper()
			if b.IsOpen() != open {
				t.Errorf("%s: open is %v", when, !open)
			}
		}
		// fail lets the requests of several connections go unanswered together.
		fail := func() {
			time.Sleep(time.Second)
			sentAt := time.Now()
			time.Sleep(time.Second)
			for range BreakerThreshold {
				b.Note(sentAt, false)
			}
		}
		for range BreakerThreshold - 1 {
			fail()
		}
		expect("below the threshold", false)
		fail()
		expect("at the threshold", true)
		time.Sleep(breakerOpenFor)
		expect("after its time", false)
		fail()
		expect("after one more failure", true)
		b.Note(time.Now(), true)
		expect("after a response", false)
	})
}

// While no connection is open, the broker may restart unnoticed.
func TestLeaderChangesWhenTheLogsMayHaveChanged(t *testing.T) {
	e := New(newKafka(), 1, "broker:9092")
	for _, c := range []struct {
		event   string
		do      func()
		changes bool
	}{
		{"the first connection", e.Connected, true},
		{"a second connection", e.Connected, false},
		{"the end of one", e.Disconnected, false},
		{"the end of the other", e.Disconnected, false},
		{"a connection after that", e.Connected, true},
		{"a new address", func() { e.Move("other:9092") }, true},
	} {
		before := e.Generation()
		c.do()
		if changed := e.Generation() != before; changed != c.changes {
			t.Errorf("%s: changed is %v", c.event, changed)
		}
	}
}

func TestAnotherClusterGetsNewTopics(t *testing.T) {
	k := newKafka()
	k.NoteCluster("a")
	first := k.Topics()
	k.NoteCluster("a")
	k.NoteCluster("")
	if k.Topics() != first {
		t.Error("the topics were replaced, although no other cluster was named")
	}
	k.NoteCluster("b")
	if k.Topics() == first || k.Topics().ClusterID() != "b" {
		t.Error("the topics of the previous cluster are still used")
	}
}

func TestUnreachableCountsFromTheFirstFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, last := newKafka(), errors.New("refused")
		k.NoteDial(errors.New("timed out"))
		time.Sleep(time.Minute)
		k.NoteDial(last)
		if d, err := k.Unreachable(); d != time.Minute || err != last {
			t.Errorf("after two failures: %v, %v", d, err)
		}
		k.NoteDial(nil)
		if d, err := k.Unreachable(); d != 0 || err != nil {
			t.Errorf("after a success: %v, %v", d, err)
		}
	})
}
