package e2e

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/internal/socket/faults"
	foreign "github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

const (
	// late delays the brokers' answers, so that a retry may come before the answer to its original.
	late  = "seed=1 delay=500ms delay-ack=1"
	kills = 4
)

// A client is killed after its message was stored, when it has waited in vain for the answer. It
// starts again and sends the message again, since it got no answer. Some messages are equal
// to others. Through Oncegate each is stored once; directly with Kafka, twice.
func TestKilledClientsSendAgain_Alone(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	cluster := newest.Get(t)
	l := foreign.FranzGo
	kafka.RequireTools(t, l.Missing())
	if _, err := l.Version(t.Context()); err != nil { // installs it
		t.Fatal(err)
	}
	var answers sync.RWMutex // while it is locked, no answer passes
	plan := kafka.Plan(t, late)
	plan.Watch = func(p faults.Passage) {
		if p.Moment == faults.Answered {
			answers.RLock()
			defer answers.RUnlock()
		}
	}
	cluster.Break(t, plan)
	t.Run("control", func(t *testing.T) {
		if r := killAndRepeat(t, cluster, l, &answers, cluster.FaultyBootstrap()); r.TooMany() == 0 {
			t.Errorf("the kills caused no duplicates, so the test has shown nothing:\n%v", r)
		}
	})
	t.Run("oncegate", func(t *testing.T) {
		o := startOncegate(t, cluster.FaultyBootstrap(), "127.0.0.1")
		if r := killAndRepeat(t, cluster, l, &answers, []string{o.Bootstrap()}); !r.OK() || r.Acked != kills {
			t.Errorf("not every message is stored once:\n%v", r)
		}
	})
}

// killAndRepeat sends each message twice. The first time, it locks answers until the client is dead.
func killAndRepeat(t *testing.T, c *kafka.Cluster, l foreign.Library, answers sync.Locker, bootstrap []string) *referee.Report {
	t.Helper()
	topic := newTopicOf(t, c, 1)
	h := referee.NewHistory()
	attempt := func(r referee.Record, equal, kill bool) {
		if kill {
			answers.Lock()
			defer answers.Unlock()
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		p, err := l.Start(ctx, foreign.Job{Bootstrap: bootstrap, Topic: topic, Client: r.Client}, func(a foreign.Answer) {
			ack := referee.Ack{Client: r.Client, Seq: a.Seq, Partition: a.Partition, Offset: a.Offset}
			if a.Err != nil {
				ack.Error = a.Err.Error()
			}
			h.Ack(ack)
		})
		if err != nil {
			t.Fatal(err)
		}
		send := p.Send
		if equal {
			send = p.SendEqual
		}
		end := endOffset(t, c, topic)
		if err := send(0, r.Client, r.Seq); err != nil {
			t.Error(err)
		}
		if kill {
			wait.Until(t, "the message is stored", func() bool { return endOffset(t, c, topic) != end })
			time.Sleep(stamp.ShortestTimeout) // the next run has a new timestamp, so this one must have seen a failure
			cancel()
		}
		if err := p.Close(); err != nil && !kill {
			t.Error(err)
		}
	}
	for i := range int64(kills) {
		r := referee.Record{Client: "killed", Seq: i}
		equal := i%2 == 0
		if equal {
			h.SentEqual(r, "", foreign.EqualValue(r.Client))
		} else {
			h.Sent(r)
		}
		attempt(r, equal, true)
		attempt(r, equal, false)
	}
	return checkLog(t, c, topic, h)
}
