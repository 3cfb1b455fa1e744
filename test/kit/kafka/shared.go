package kafka

import (
	"sync"
	"testing"
)

// SharedCluster is a cluster for all tests of a package. The first test that needs it
// starts it, and Main closes it. Declare it at package level.
type SharedCluster struct {
	Options Options

	once    sync.Once
	cluster *Cluster
	err     error
}

var shared struct {
	sync.Mutex
	clusters []*Cluster
}

// Get returns the cluster with all brokers running. When the test ends, brokers that it
// has stopped, killed or paused run again. If the test fails, the brokers' logs since Get
// are printed.
func (s *SharedCluster) Get(tb testing.TB) *Cluster {
	tb.Helper()
	Require(tb)
	s.once.Do(func() {
		s.cluster, s.err = Run(s.Options)
		if s.err == nil {
			shared.Lock()
			defer shared.Unlock()
			shared.clusters = append(shared.clusters, s.cluster)
		}
	})
	if s.err != nil {
		tb.Fatal(s.err)
	}
	c := s.cluster
	if err := c.Heal(); err != nil {
		tb.Fatalf("the cluster doesn't recover from an earlier test: %v", err)
	}
	c.logWhenFailed(tb)
	tb.Cleanup(func() {
		if err := c.Heal(); err != nil {
			tb.Error(err)
		}
	})
	return c
}

// Heal resumes paused brokers, starts those that don't run, and waits until all of them
// are ready.
func (c *Cluster) Heal() error {
	err := each(c.nodes(), func(b *Broker) error {
		b.Resume()
		if b.Running() {
			return nil
		}
		return b.launch()
	})
	if err != nil {
		return err
	}
	return c.AwaitAll(startLimit)
}

func closeShared() {
	shared.Lock()
	defer shared.Unlock()
	for _, c := range shared.clusters {
		c.Close()
	}
	shared.clusters = nil
}
