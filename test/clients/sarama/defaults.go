package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/test/clients/lines"
)

// defaults sets only what a SyncProducer sets. Calls of SendMessage that wait side by side would have no order.
func defaults(j lines.Job) (lines.Send, error) {
	cfg := sarama.NewConfig()
	cfg.Producer.Return.Successes = true
	producer, err := sarama.NewAsyncProducer(strings.Split(j.Bootstrap, ","), cfg)
	for errors.Is(err, sarama.ErrOutOfBrokers) {
		time.Sleep(time.Second)
		producer, err = sarama.NewAsyncProducer(strings.Split(j.Bootstrap, ","), cfg)
	}
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			select {
			case m := <-producer.Successes():
				m.Metadata.(func(error))(nil)
			case e := <-producer.Errors():
				e.Msg.Metadata.(func(error))(e.Err)
			}
		}
	}()
	return func(key, value string, done func(error)) {
		producer.Input() <- &sarama.ProducerMessage{Topic: j.Topic, Key: sarama.StringEncoder(key), Value: sarama.StringEncoder(value), Metadata: done}
	}, nil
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
