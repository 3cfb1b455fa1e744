package redisstore

import (
	"bufio"
	"context"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// These tests run in a bubble, so their times are exact on any machine. The client library is the real one.

// slowServer has no ids, and takes a time for each command. Its connections have no buffer on the way in.
type slowServer struct {
	each    atomic.Int64 // a duration
	isDead  atomic.Bool
	scripts atomic.Int64
	inOneGo chan struct{} // full while a connection is served
}

func newSlowServer(each time.Duration) *slowServer {
	s := &slowServer{inOneGo: make(chan struct{}, 1)}
	s.each.Store(int64(each))
	return s
}

// open returns a store that has no loop of its own.
func (s *slowServer) open(t *testing.T) *backend {
	dial := func(context.Context, string) (net.Conn, error) {
		client, server := net.Pipe()
		go s.serve(server)
		return client, nil
	}
	store, err := openBackend(Config{Addresses: []string{"127.0.0.1:1"}, Window: time.Hour, Bytes: 64 << 20, Log: zap.NewNop(), Network: dial})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second / 2)
	store.stop()
	<-store.ended
	t.Cleanup(func() {
		s.each.Store(0)
		store.Close()
		time.Sleep(time.Minute) // the server's goroutines end
	})
	return store
}

// serve works on 16 KiB at a time, as Redis does.
func (s *slowServer) serve(conn net.Conn) {
	answers := make(chan string, 1000)
	defer close(answers)
	go func() {
		for text := range answers {
			io.WriteString(conn, text)
		}
	}()
	var due []string
	in := bufio.NewReaderSize(readerFunc(func(p []byte) (int, error) {
		if len(due) > 0 {
			s.inOneGo <- struct{}{}
			time.Sleep(time.Duration(s.each.Load()) * time.Duration(len(due)))
			<-s.inOneGo
			answers <- strings.Join(due, "")
			due = nil
		}
		return conn.Read(p)
	}), 16<<10)
	// A dead server leaves the connection open.
	for command := redis.ReadCommand(in); command != nil && !s.isDead.Load(); command = redis.ReadCommand(in) {
		due = append(due, s.answer(command))
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func (s *slowServer) answer(command []string) string {
	switch {
	case command[0] == "hello", command[0] == "msetex":
		return "-ERR unknown command\r\n"
	case command[0] == "info":
		return "+maxmemory_policy:noeviction\r\n"
	case command[0] == "del":
		return ":0\r\n"
	case command[0] == "eval":
		s.scripts.Add(1)
		return "+" + strconv.Itoa(int(ids.OnlyOwner)) + "\r\n"
	case slices.Contains(command, "get"):
		return "$-1\r\n"
	}
	return "+OK\r\n"
}

// many returns a batch with ids of its own, in the partition with the producer's number.
func many(producer int64, count int) *Batch {
	b := batch(producer, "")
	b.Slot.Partition, b.NeedsAnswer = int32(producer), true
	for i := range uint64(count) {
		b.Records = append(b.Records, ids.Record{ID: ids.ID{uint64(producer)<<32 | i, 2}, Fingerprint: i})
	}
	return b
}

// timeOf returns how long a claim takes.
func timeOf(ctx context.Context, s *backend, b *Batch) (time.Duration, error) {
	began := time.Now()
	err := s.Claim(ctx, []*Batch{b})
	return time.Since(began), err
}

// Ten pods each have a backlog in six partitions. If all were sent at once, a connection would get its turn every eight seconds.
func TestAFleetDrainsAtTheSpeedOfItsStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pods, partitions, size = 10, 6, 1500
		server := newSlowServer(time.Millisecond)
		var all []*backend
		for range pods {
			all = append(all, server.open(t))
		}
		var claiming sync.WaitGroup
		began := time.Now()
		for n := range pods * partitions {
			claiming.Go(func() {
				if _, err := timeOf(t.Context(), all[n%pods], many(int64(n+1), size)); err != nil {
					t.Error(err)
				}
			})
		}
		claiming.Wait()
		if took, least := time.Since(began), pods*partitions*size*time.Millisecond; took > least*11/10 {
			t.Errorf("it took %v, and the store needs %v", took, least)
		}
	})
}

// The portion was chosen for a fast store. It is too long for the timeout, both to write and to read.
func TestAStoreThatBecomesSlowIsNotDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newSlowServer(0)
		s := server.open(t)
		timeOf(t.Context(), s, many(1, 2000))
		server.each.Store(int64(5 * time.Millisecond))
		if took, err := timeOf(t.Context(), s, many(2, 8000)); err != nil || took < 10*defaultTimeout {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestASinglePaymentPassesABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowServer(2 * time.Millisecond).open(t)
		var claiming sync.WaitGroup
		defer claiming.Wait()
		for n := range int64(200) {
			claiming.Go(func() { timeOf(t.Context(), s, many(n+1, []int{50, 600}[n%2])) })
		}
		time.Sleep(10 * time.Second)
		settleAs(s, many(300, 20_000), false)
		if took, err := timeOf(t.Context(), s, many(301, 1)); err != nil || took > 2*defaultTimeout || s.Stats().Down {
			t.Errorf("after %v: %v; %+v", took, err, s.Stats())
		}
	})
}

// All who wait learn it at once. Only the ids that were sent have to be freed.
func TestADeadStoreIsNoticedAfterOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newSlowServer(0)
		s := server.open(t)
		server.isDead.Store(true)
		var calling sync.WaitGroup
		began := time.Now()
		for n := range int64(6) {
			calling.Go(func() { timeOf(t.Context(), s, many(n+1, 5000)) })
			calling.Go(func() { s.ReadBarriers(t.Context(), make([]BarrierQuery, 1)) }) // the library would send this again
		}
		calling.Wait()
		if took := time.Since(began); !s.Stats().Down || took > defaultTimeout*11/10 {
			t.Errorf("after %v: %+v", took, s.Stats())
		}
		server.isDead.Store(false)
		s.ping(t.Context())
		if freed := server.scripts.Load(); s.Stats().Down || freed < 100 || freed > 2000 {
			t.Errorf("%d ids were freed; %+v", freed, s.Stats())
		}
	})
}

func TestAShutdownDoesNotWaitForASlowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newSlowServer(0)
		s := server.open(t)
		timeOf(t.Context(), s, many(1, 2000))
		server.each.Store(int64(5 * time.Millisecond))
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(5*time.Second, cancel)
		if took, _ := timeOf(ctx, s, many(2, 8000)); took < 5*time.Second || took > 5*time.Second+defaultTimeout {
			t.Errorf("the claim has ended after %v", took)
		}
		settleAs(s, many(3, 30_000), true)
		began := time.Now()
		if s.Close(); time.Since(began) > 2*defaultTimeout {
			t.Errorf("Close has taken %v", time.Since(began))
		}
	})
}
