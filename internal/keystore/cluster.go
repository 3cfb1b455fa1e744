package keystore

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/zap"
)

// client returns the client that commands go to.
func (s *backend) client() redis.UniversalClient {
	if cluster := s.found.Load(); cluster != nil {
		return cluster
	}
	return s.first
}

func (s *backend) closeClients() {
	if cluster := s.found.Load(); cluster != nil {
		cluster.Close()
	}
	s.first.Close()
}

const onlyOneNode = "the shared store is a cluster whose nodes can't be found, so it works only while the named node has all keys; allow CLUSTER SHARDS and CLUSTER SLOTS, and let the nodes announce addresses that Oncegate can reach"

// adoptAgain is the time between two tries of adoptCluster while the store works without it.
const adoptAgain = time.Minute

// adoptCluster turns to a client for clusters, if the one server that the settings name is a node of
// a cluster. It reports whether it has done so now.
//
// The user may lack the right to ask for the nodes, or their addresses may not be reachable from here. Then
// the first client stays. That works as long as its node has all hash slots.
func (s *backend) adoptCluster(ctx context.Context) bool {
	if !s.isNode.Load() || s.found.Load() != nil || s.down.Load() == nil && time.Now().Before(s.adoptAfter) {
		return false
	}
	cluster := s.newClient(true, s.admit).(*redis.ClusterClient)
	within, cancel := context.WithTimeout(ctx, s.patience())
	defer cancel()
	err := cluster.ForEachMaster(within, func(ctx context.Context, master *redis.Client) error { return master.Info(ctx, "server").Err() })
	if err == nil {
		_, err = cluster.MasterForKey(within, sinceName) // a new cluster has no masters yet
	}
	if err == nil {
		s.found.Store(cluster)
		s.cfg.Log.Info("the shared store of keys is a cluster; all its nodes are used")
		return true
	}
	cluster.Close()
	if s.adoptAfter.IsZero() && ctx.Err() == nil {
		s.cfg.Log.Warn(onlyOneNode, zap.Error(err))
		s.doubt(onlyOneNode)
	}
	s.adoptAfter = time.Now().Add(adoptAgain)
	return false
}

// admit is called for a new connection that needs no more than examine.
func (s *backend) admit(ctx context.Context, conn *redis.Conn) error {
	_, err := s.examine(ctx, conn)
	return err
}
