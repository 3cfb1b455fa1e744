package nonidempotent_test

import (
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/dice"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// slowBroker answers slowly, breaks connections, and refuses some batches: refused percent of
// them. If lies is set, it sometimes answers with an error although it has stored the batch.
func slowBroker(t *testing.T, luck *dice.Dice, partitions, refused int, lies bool) (broker *kfake.Cluster, addr string) {
	t.Helper()
	broker = fake.Start(t, kfake.SeedTopics(int32(partitions), Topic))
	late := func() {
		if luck.Roll(3) == 0 {
			time.Sleep(time.Duration(luck.Roll(80)) * time.Millisecond)
		}
	}
	addr = ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key != kmsg.Produce {
			x.Pass()
			return
		}
		late()
		if luck.Roll(30) == 0 {
			x.Send()
			x.Cut()
			return
		}
		answer := x.Forward()
		late()
		if answer != nil && lies && luck.Roll(12) == 0 {
			answer = ErrorInstead(tap.Prefixed(answer), luck.One(6, 7, 20))[4:]
		}
		x.Answer(answer)
	}))
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		return Refusal(req, luck.One(3, 6, 19, 19, 19)), nil, luck.Roll(100) < refused
	})
	return broker, addr
}

const (
	impatientClients = 8
	impatience       = 300 * time.Millisecond // how long Oncegate waits for its broker
)

// The broker is slow and clients have short timeouts. So batches and their retries are in
// flight at the same time. They are refused, stored, or answered with an error. There must
// never be more successes than copies in the log.
func TestSuccessesAreStoredWhereClientsAreImpatient_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	broker, addr := slowBroker(t, dice.Fixed(1), 1, 20, true)
	r := NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) { c.GiveUp = impatience })
	r.BrokerAddr = r.Addr().String()
	told := successes{of: make(map[byte]int)}
	var clients sync.WaitGroup
	for i := range uint64(impatientClients) {
		clients.Go(func() {
			s := stormy{Dice: dice.Fixed(10 + i), told: told.add}
			for range 60 {
				s.hasty(r.Dial(t))
			}
		})
	}
	clients.Wait()
	r.AwaitSessions(t, 0)
	told.mustBeStored(t, r)
}

// The same while Oncegate is killed again and again.
func TestSuccessesAreStoredWhereOncegateIsKilled_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	luck := dice.Fixed(2)
	broker, addr := slowBroker(t, luck, 1, 20, true)
	start := func(dir string) *Journaled {
		j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { j.Close() })
		r := NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) { c.GiveUp, c.Journal = impatience, j })
		r.BrokerAddr = r.Addr().String()
		return &Journaled{Rig: r, Dir: dir}
	}
	var world sync.RWMutex
	r, boot := start(t.TempDir()), 0
	told := successes{of: make(map[byte]int)}
	var clients sync.WaitGroup
	for i := range uint64(impatientClients) {
		clients.Go(func() {
			s := stormy{Dice: dice.Fixed(10 + i)}
			for range 60 {
				world.RLock()
				c, born := r.Dial(t), boot
				world.RUnlock()
				s.told = func(values string) {
					world.RLock()
					defer world.RUnlock()
					if boot != born { // the answer came from a killed process
						s.again = append(s.again, values)
						return
					}
					told.add(values)
				}
				s.hasty(c)
			}
		})
	}
	stop := make(chan struct{})
	var killer sync.WaitGroup
	killer.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Duration(100+luck.Roll(300)) * time.Millisecond):
			}
			world.Lock()
			// In this order, since a killed process sends nothing more. After the copy, it could
			// otherwise use the sequence of a refused batch for another one, and the copy would
			// not know.
			r.Mu.Lock()
			r.Common.Draining.Store(true) // a client may have connected that has no session yet
			for s := range r.Sessions {
				s.Kill()
			}
			r.Mu.Unlock()
			r, boot = start(r.Snapshot(t)), boot+1
			world.Unlock()
		}
	})
	clients.Wait()
	close(stop)
	killer.Wait()
	r.AwaitSessions(t, 0)
	told.mustBeStored(t, r.Rig)
}

// hasty sends one batch after another, until an answer takes too long.
func (s *stormy) hasty(c *Client) {
	defer c.Conn.Close()
	for range 1 + s.Roll(6) {
		values := s.next()
		c.Conn.SetDeadline(time.Now().Add(time.Duration(5+s.Roll(50)) * time.Millisecond))
		if c.SendQuietly(ProduceRequest(9, 1, Plain(0, values, 7))) != nil {
			s.again = append(s.again, values)
			return
		}
		answer, err := ReadFrame(c.Conn)
		if err != nil {
			s.again = append(s.again, values)
			return
		}
		got, err := DecodeProduce(answer, c.Next)
		switch {
		case err != nil:
			c.T.Error(err)
		case got[0].Code == wire.None:
			s.told(values)
		default:
			s.again = append(s.again, values)
		}
	}
}
