package main

import (
	"context"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// heatRequests is how many requests each of four producers sends before the JVM has compiled Kafka.
const heatRequests = 20_000

// heatKafka sends small batches of all kinds that the cells have, each after the answer to the last.
func (r *twinRun) heatKafka() error {
	const topic = "heat"
	plain, compressed := kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchCompression(kgo.Lz4Compression())
	kinds := [][]kgo.Opt{{plain}, {compressed}, {plain, kgo.DisableIdempotentWrite()}, {compressed, kgo.DisableIdempotentWrite()}}
	if err := r.createTopic(topic, 1); err != nil {
		return err
	}
	errs := make([]error, len(kinds))
	var all sync.WaitGroup
	for i, options := range kinds {
		all.Go(func() {
			errs[i] = heat(append(options, kgo.SeedBrokers(r.cluster.Bootstrap()...), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0)))
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

func heat(options []kgo.Opt) error {
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	for range heatRequests {
		record := &kgo.Record{Key: []byte("k"), Value: make([]byte, 100), Headers: []kgo.RecordHeader{{Key: "id", Value: []byte("1")}}}
		if err := client.ProduceSync(context.Background(), record).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}
