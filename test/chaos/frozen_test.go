package chaos

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kafka"
	"github.com/oncegate/oncegate/test/sheet"
	"github.com/oncegate/oncegate/test/tier"
)

const frozenNotes = "Written by `make emulate`, with one broker of Apache Kafka %s.\n" +
	"The broker was frozen %d times (SIGSTOP), up to 2 ms after producers had sent a batch each. Then all connections to it were cut. It went on after %v, and could still store what it had received. Meanwhile Oncegate looked for these batches in the log. A batch that the broker stores after this search is stored twice.\n" +
	"No batch was lost."

// Measures how often a broker without idempotence stores a batch after Oncegate has looked for it.
// Oncegate doesn't promise that this never happens.
func TestFrozenBroker_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	kafka.RequireTools(t, missing())
	const producers, frozenFor = 8, emulate.Settle * time.Millisecond * 3 / 2
	freezes := 4
	if *full {
		freezes = 50
	}
	k := startKafka(t, kafka.Options{Version: kafka.V44, Brokers: 1, Config: map[string]string{"broker.session.timeout.ms": "60000"}})
	hop := k.Break(t, &faults.Plan{})[0]
	g := startGate(t, k.FaultyBootstrap(), "127.0.0.1", noIdempotence)
	type side struct {
		clients           map[string]*kgo.Client // by topic
		waiting           atomic.Int32
		unanswered, twice int
	}
	control, gated := &side{clients: map[string]*kgo.Client{}}, &side{clients: map[string]*kgo.Client{}}
	sides := []*side{control, gated}
	for i := range producers {
		control.clients[fmt.Sprint("control-", i)] = eagerClient(t, hop.Addr(), kgo.DisableIdempotentWrite())
		gated.clients[fmt.Sprint("gated-", i)] = eagerClient(t, g.Bootstrap())
	}
	for _, s := range sides {
		for topic := range s.clients {
			k.CreateTopic(t, topic, 1, nil)
		}
	}
	var sending sync.WaitGroup
	send := func(n int) {
		for _, s := range sides {
			for topic, client := range s.clients {
				s.waiting.Add(1)
				sending.Go(func() { sendNumber(t, client, topic, n); s.waiting.Add(-1) })
			}
		}
	}
	for i := range freezes {
		send(2 * i) // so that all are connected
		sending.Wait()
		if i == 0 { // so that at least one freeze hits
			k.Broker(1).Pause()
		}
		send(2*i + 1)
		time.Sleep(rand.N(2 * time.Millisecond))
		k.Broker(1).Pause()
		time.Sleep(200 * time.Millisecond) // what is on its way arrives
		for _, s := range sides {
			s.unanswered += int(s.waiting.Load())
		}
		hop.CutAll()
		time.Sleep(frozenFor)
		k.Broker(1).Resume()
		sending.Wait()
	}
	for _, s := range sides {
		for topic := range s.clients {
			s.twice += extraCopies(t, k, topic, 2*freezes)
		}
	}
	rows := sheet.New(fmt.Sprintf(frozenNotes, k.Version(), freezes, frozenFor), "producers", "batches without an answer when the connections were cut", "stored twice")
	rows.Add("without Oncegate and without idempotence", control.unanswered, control.twice)
	rows.Add("through Oncegate", gated.unanswered, gated.twice)
	t.Log(rows)
	if gated.twice >= control.twice {
		t.Fatal("the control has no more duplicates than Oncegate")
	}
	if *results != "" {
		if err := rows.Write(filepath.Join(*results, "emulate-frozen.csv")); err != nil {
			t.Error(err)
		}
	}
}
