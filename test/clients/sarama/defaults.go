package main

import (
	"context"
	"strings"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/test/clients/lines"
)

func defaults(j lines.Job) (lines.Send, error) {
	producer, err := sarama.NewSyncProducer(strings.Split(j.Bootstrap, ","), nil)
	return func(key, value string, done func(error)) {
		go func() {
			_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: j.Topic, Key: sarama.StringEncoder(key), Value: sarama.StringEncoder(value)})
			done(err)
		}()
	}, err
}

func group(j lines.Job) error {
	member, err := sarama.NewConsumerGroup(strings.Split(j.Bootstrap, ","), j.Topic, nil)
	if err != nil {
		return err
	}
	for { // Consume returns at each rebalance, and when it finds no broker
		if member.Consume(context.Background(), []string{j.Topic}, printer{}) != nil {
			time.Sleep(200 * time.Millisecond)
		}
	}
}

// printer prints the records of a group's member.
type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		lines.Read(m.Partition, m.Offset, m.Key)
		session.MarkMessage(m, "")
	}
	return nil
}
