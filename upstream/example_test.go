package upstream_test

import (
	"context"
	"fmt"
	"log"
	"sync"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/upstream"
)

// This example connects to a Kafka cluster and lists its brokers.
func Example() {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(2)) // an in-process Kafka
	if err != nil {
		log.Fatal(err)
	}
	defer kafka.Close()

	cfg := upstream.Config{Brokers: kafka.ListenAddrs()[:1], ClientID: "example"}
	if err := cfg.Check(); err != nil {
		log.Fatal(err)
	}
	cluster := upstream.NewCluster(cfg, upstream.NewDialer(cfg))

	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { cluster.Run(ctx) })

	<-cluster.Ready()
	for _, broker := range cluster.Brokers() {
		fmt.Println("broker", broker.ID)
	}

	stop()
	running.Wait()
	// Output:
	// broker 0
	// broker 1
}
