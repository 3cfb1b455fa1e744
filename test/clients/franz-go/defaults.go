package main

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/clients/lines"
)

func defaults(j lines.Job) (lines.Send, error) {
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(j.Bootstrap, ",")...)}
	if idle := lines.IdleTime(); idle > 0 {
		options = append(options, kgo.ConnIdleTimeout(idle))
	}
	client, err := kgo.NewClient(options...)
	return func(key, value string, done func(error)) {
		record := &kgo.Record{Topic: j.Topic, Key: []byte(key), Value: []byte(value)}
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { done(err) })
	}, err
}

func group(j lines.Job) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(j.Bootstrap, ",")...), kgo.ConsumeTopics(j.Topic), kgo.ConsumerGroup(j.Topic))
	if err != nil {
		return err
	}
	for { // after an error, the client tries again by itself
		client.PollFetches(context.Background()).EachRecord(func(r *kgo.Record) { lines.Read(r.Partition, r.Offset, r.Key) })
	}
}
