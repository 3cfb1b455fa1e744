package leaderchange

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// waiter is a connection that can only wait.
type waiter struct{ step.Conn }

func (waiter) StopReading() {}

func (waiter) Wait(changed <-chan struct{}, giveUp <-chan time.Time) error {
	select {
	case <-changed:
		return nil
	case <-giveUp:
		return context.DeadlineExceeded
	}
}

// Two leaders swap their partitions. Each old connection has a backlog for one, and may get newer
// batches for the other.
func TestLeadersSwap(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var registry Registry
		connect := func() *Conn {
			c := &step.Client{Common: &step.Common{GiveUp: time.Minute, Log: zap.NewNop()}, Conn: waiter{}, Ctx: t.Context()}
			c.SetName("a client")
			return &Conn{Registry: &registry, Client: c}
		}
		parts := []wire.ProducePartition{{Index: 0}, {Index: 1}}
		passed := make(chan string, 4)
		write := func(name string, s *Conn, to []wire.ProducePartition) {
			go func() {
				if err := s.Await(to); err != nil {
					t.Error(err)
				}
				passed <- name
			}()
		}
		expect := func(when string, want ...string) {
			t.Helper()
			synctest.Wait()
			var got []string
			for len(passed) > 0 {
				got = append(got, <-passed)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%s: %v go on, want %v", when, got, want)
			}
		}
		a, b := connect(), connect()
		a.NoteMoved(&parts[0])
		b.NoteMoved(&parts[1])
		write("new", connect(), parts[1:])
		write("b", b, parts)
		expect("b still has older batches while it waits")
		write("a", a, parts)
		expect("a and b would wait for each other", "b")
		time.Sleep(time.Minute)
		synctest.Wait()
		if len(passed) != 2 {
			t.Errorf("b never ends, and %d have given up waiting", len(passed))
		}
	})
}
