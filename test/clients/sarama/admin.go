package main

import (
	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/test/clients/lines"
)

func admin(j lines.Job) (seen lines.Seen, err error) {
	client, err := sarama.NewClusterAdmin([]string{j.Bootstrap}, sarama.NewConfig())
	if err != nil {
		return seen, err
	}
	defer client.Close()
	topics, err := client.ListTopics() // it reads the settings, too
	if err != nil {
		return seen, err
	}
	topic, isListed := topics[j.Topic]
	if policy := topic.ConfigEntries[lines.Policy]; policy != nil {
		seen.Policy = *policy
	}
	brokers, _, err := client.DescribeCluster()
	seen.IsListed, seen.Brokers = isListed, len(brokers)
	return seen, err
}
