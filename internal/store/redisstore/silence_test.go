package redisstore

import (
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// resumeLimit is how long after a promotion claims may still fail.
const resumeLimit = 10 * time.Second

// waysToGo are the ways in which a server stops without closing a connection.
var waysToGo = map[string]func(*redis.Server, testing.TB){
	"its machine vanishes": (*redis.Server).Vanish,
	"it hangs":             func(s *redis.Server, _ testing.TB) { s.Signal(syscall.SIGSTOP) },
}

func (s *opened) resumes(t *testing.T) {
	t.Helper()
	promoted := time.Now()
	var err error
	if !wait.For(resumeLimit, func() bool { err = s.Claim(t.Context(), []*Batch{batch(2, "stuvwxyz")}); return err == nil }) {
		t.Errorf("%v after the promotion: %v", resumeLimit, err)
		return
	}
	t.Logf("claims work %v after the promotion", time.Since(promoted))
}

// The master goes together with the Sentinel that Oncegate has chosen. It knows the other Sentinel only from that one.
func TestSentinelGoesWithItsMaster_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for name, stop := range waysToGo {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			master, replica := redis.Start(t), redis.Start(t)
			replica.Follow(t, master)
			// Three Sentinels, since a failover needs a majority.
			chosen := redis.StartSentinel(t, master, "")
			for _, sentinel := range []*redis.Server{chosen, redis.StartSentinel(t, master, ""), redis.StartSentinel(t, master, "")} {
				sentinel.Await(t, "num-other-sentinels 2", "sentinel", "master", "main")
				sentinel.Await(t, "master-link-status ok", "sentinel", "replicas", "main")
			}
			s := open(t, func(c *Config) { usualTimeout(c); c.Master = "main" }, chosen.Addr)
			s.keep(t, 1, "a", 5)
			// Replication is asynchronous. Once the replica has this later write, it has the id.
			master.Do(t, "set", "later", "replicated")
			replica.Await(t, "replicated", "get", "later")
			stop(chosen, t)
			stop(master, t)
			replica.AwaitMaster(t)
			s.resumes(t)
			expect(t, "at the new master", open(t, nil, replica.Addr).claim(t, 3, "as"), "@5", "#2")
		})
	}
}

// Each Oncegate asks a random node for the cluster's masters, so there are several.
func TestNodeOfAClusterGoes_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for name, stop := range waysToGo {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := redis.StartCluster(t)
			var all []*opened
			for range 12 {
				s := open(t, func(c *Config) { usualTimeout(c); c.Cluster = true }, cluster.Addrs()...)
				s.claim(t, 1, "abcdefgh")
				all = append(all, s)
			}
			stop(cluster.Masters[0], t)
			cluster.Replicas[0].AwaitMaster(t)
			var resuming sync.WaitGroup
			for _, s := range all {
				resuming.Go(func() { s.resumes(t) })
			}
			resuming.Wait()
		})
	}
}

// A server that was silent for a moment is used again as soon as it answers.
func TestSilenceEnds(t *testing.T) {
	t.Parallel()
	server := redis.Start(t, "--requirepass", "secret")
	s := newSilences(unconnected(t).connect, 200*time.Millisecond)
	defer s.stop()
	conn, err := s.dial(t.Context(), "tcp", server.Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	server.Signal(syscall.SIGSTOP)
	wait.Until(t, "the server has stopped", server.Stopped)
	conn.SetDeadline(time.Now().Add(2 * s.timeout))
	conn.Read(make([]byte, 1))
	if _, err := s.dial(t.Context(), "tcp", server.Addr); err == nil {
		t.Error("a silent server gets a connection")
	}
	server.Signal(syscall.SIGCONT)
	wait.Until(t, "the server is used again", func() bool { return !s.isSilent(server.Addr) })
}
