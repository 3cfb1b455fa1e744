package main

import (
	"context"
	"slices"

	"github.com/segmentio/kafka-go"

	"github.com/oncegate/oncegate/test/clients/lines"
)

func admin(j lines.Job) (seen lines.Seen, err error) {
	ctx, client := context.Background(), &kafka.Client{Addr: kafka.TCP(j.Bootstrap)}
	cluster, err := client.Metadata(ctx, &kafka.MetadataRequest{})
	if err != nil {
		return seen, err
	}
	seen.IsListed = slices.ContainsFunc(cluster.Topics, func(t kafka.Topic) bool { return t.Name == j.Topic })
	seen.Brokers = len(cluster.Brokers)
	described, err := client.DescribeConfigs(ctx, &kafka.DescribeConfigsRequest{
		Resources: []kafka.DescribeConfigRequestResource{{ResourceType: kafka.ResourceTypeTopic, ResourceName: j.Topic}},
	})
	if err != nil {
		return seen, err
	}
	for _, setting := range described.Resources[0].ConfigEntries {
		if setting.ConfigName == lines.Policy {
			seen.Policy = setting.ConfigValue
		}
	}
	return seen, described.Resources[0].Error
}
