package audited

import (
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream"
)

// Upstream connects to an embedded cluster as a running Oncegate does. It ends with the test.
func Upstream(t *testing.T, broker *kfake.Cluster) *upstream.Cluster {
	cfg := upstream.Config{Brokers: broker.ListenAddrs(), DialTimeout: wait.Limit, RefreshInterval: time.Hour, Log: zap.NewNop()}
	cluster := upstream.NewCluster(cfg, upstream.NewDialer(cfg))
	var running sync.WaitGroup
	running.Go(func() { cluster.Run(t.Context()) })
	t.Cleanup(running.Wait)
	<-cluster.Ready()
	return cluster
}
