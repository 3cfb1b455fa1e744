package proxy_test

import (
	"context"
	"fmt"
	"log"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/upstream"
)

// A producer with idempotence off writes through the proxy, which adds a producer id to its batch.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	// kfake stands in for a Kafka cluster.
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		log.Fatal(err)
	}
	defer kafka.Close()

	up := upstream.Config{
		Brokers:         kafka.ListenAddrs(),
		ClientID:        "oncegate",
		DialTimeout:     30 * time.Second,
		RefreshInterval: time.Minute,
		Log:             zap.NewNop(),
	}
	dialer := upstream.NewDialer(up)
	cluster := upstream.NewCluster(up, dialer)
	p, err := proxy.Start(proxy.Config{
		Dialer:       dialer,
		Cluster:      cluster,
		Bootstrap:    up.Brokers,
		Listen:       "127.0.0.1:0",
		BrokerBase:   unusedPort(), // each broker needs a port
		BrokerCount:  1,
		MaxFrame:     1 << 20,
		MemoryBudget: 16 << 20,
		CacheBytes:   1 << 20,
		FrameTimeout: 30 * time.Second,
		GiveUp:       30 * time.Second,
		Idle:         time.Minute,
		InDoubtTTL:   time.Minute,
		Stamp:        true,
		RaiseAcks:    true,
		Log:          up.Log,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer p.Shutdown(ctx)

	// The cluster must run after Start, which subscribes to its list of brokers.
	go cluster.Run(ctx)
	select {
	case <-cluster.Ready():
	case <-ctx.Done():
		log.Fatal(cluster.Err())
	}

	client, err := kgo.NewClient(kgo.SeedBrokers(p.Bootstrap()), kgo.DisableIdempotentWrite())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	record, err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("2 apples")}).First()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("offset:", record.Offset)
	fmt.Println("stamped batches:", p.Stats().Stamped.Load())
	// Output:
	// offset: 0
	// stamped batches: 1
}

// unusedPort returns a port that is free at the moment.
func unusedPort() int {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}
