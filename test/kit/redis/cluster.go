package redis

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// AwaitMaster waits until the server is a master.
func (s *Server) AwaitMaster(t testing.TB) {
	t.Helper()
	s.Await(t, "role:master", "info", "replication")
}

// AwaitReplica waits until the server is a replica that has its master's data.
func (s *Server) AwaitReplica(t testing.TB) {
	t.Helper()
	s.Await(t, "master_link_status:up", "info", "replication")
}

// Follow makes the server a replica. It is not for the nodes of a cluster.
func (s *Server) Follow(t testing.TB, master *Server) {
	t.Helper()
	host, port, _ := net.SplitHostPort(master.Addr)
	s.Do(t, "slaveof", host, port)
	s.AwaitReplica(t)
}

// Cluster is three masters, and a replica of each at the same index.
type Cluster struct{ Masters, Replicas []*Server }

// StartCluster runs a cluster until the test ends. It replaces a master that is silent for two seconds.
func StartCluster(t testing.TB) *Cluster {
	t.Helper()
	const masters, slots = 3, 16384
	var all []*Server
	for i := range 2 * masters {
		// By default, the port of the cluster's bus lies among those that outgoing connections get.
		bus, err := kafka.FreePorts(1)
		if err != nil {
			t.Fatal(err)
		}
		s := Start(t, "--cluster-enabled", "yes", "--cluster-port", fmt.Sprint(bus), "--cluster-node-timeout", "2000", "--cluster-replica-validity-factor", "0")
		s.Do(t, "cluster", "set-config-epoch", i+1)
		if i < masters {
			s.Do(t, "cluster", "addslotsrange", i*slots/masters, (i+1)*slots/masters-1)
		}
		host, port, _ := net.SplitHostPort(s.Addr)
		for _, other := range all {
			other.Do(t, "cluster", "meet", host, port, bus)
		}
		all = append(all, s)
	}
	c := &Cluster{all[:masters:masters], all[masters:]}
	for i, r := range c.Replicas {
		r.Await(t, "OK", "cluster", "replicate", c.Masters[i].Do(t, "cluster", "myid"))
	}
	c.AwaitWell(t)
	return c
}

// AwaitWell waits until all nodes agree on their roles, and the replicas have their data.
func (c *Cluster) AwaitWell(t testing.TB) {
	t.Helper()
	for i, r := range c.Replicas {
		r.AwaitReplica(t)
		for _, s := range slices.Concat(c.Masters, c.Replicas) {
			s.Await(t, "slave "+c.Masters[i].Do(t, "cluster", "myid"), "cluster", "nodes")
			s.Await(t, "cluster_state:ok", "cluster", "info")
		}
	}
}

// Swap lets a replica and its master change places. how is an option of CLUSTER FAILOVER, if any.
func (c *Cluster) Swap(t testing.TB, i int, how ...any) {
	t.Helper()
	c.Replicas[i].Do(t, append([]any{"cluster", "failover"}, how...)...)
	c.Replicas[i].AwaitMaster(t)
	c.Masters[i], c.Replicas[i] = c.Replicas[i], c.Masters[i]
	c.AwaitWell(t)
}

// Addrs returns the addresses of the masters.
func (c *Cluster) Addrs() (all []string) {
	for _, s := range c.Masters {
		all = append(all, s.Addr)
	}
	return all
}

// Starve cuts a master's replicas off. They lack all that it is told from now on.
func (s *Server) Starve(t testing.TB) {
	t.Helper()
	if s.engine == Kvrocks {
		t.Skip("Kvrocks has no ACLs with which a replica could be cut off")
	}
	s.Do(t, "acl", "setuser", "default", "-psync", "-sync")
	s.Do(t, "client", "kill", "type", "replica")
}
