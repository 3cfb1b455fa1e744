package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/clients/lines"
)

func admin(j lines.Job) (seen lines.Seen, err error) {
	client, err := kadm.NewOptClient(kgo.SeedBrokers(j.Bootstrap))
	if err != nil {
		return seen, err
	}
	defer client.Close()
	ctx := context.Background()
	cluster, err := client.Metadata(ctx)
	if err != nil {
		return seen, err
	}
	seen.IsListed, seen.Brokers = cluster.Topics.Has(j.Topic), len(cluster.Brokers)
	described, err := client.DescribeTopicConfigs(ctx, j.Topic)
	if err != nil {
		return seen, err
	}
	for _, setting := range described[0].Configs {
		if setting.Key == lines.Policy {
			seen.Policy = setting.MaybeValue()
		}
	}
	return seen, described[0].Err
}
