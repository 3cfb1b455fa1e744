package main

import (
	"context"
	"strings"

	"github.com/segmentio/kafka-go"

	"github.com/oncegate/oncegate/test/clients/lines"
)

// defaults sets only how the results come back. Calls of WriteMessages that wait side by side would have no order.
func defaults(j lines.Job) (lines.Send, error) {
	writer := &kafka.Writer{Addr: kafka.TCP(strings.Split(j.Bootstrap, ",")...), Topic: j.Topic, Async: true}
	if idle := lines.IdleTime(); idle > 0 {
		kafka.DefaultTransport.(*kafka.Transport).IdleTimeout = idle
	}
	writer.Completion = func(messages []kafka.Message, err error) {
		for _, m := range messages {
			m.WriterData.(func(error))(err)
		}
	}
	return func(key, value string, done func(error)) {
		if err := writer.WriteMessages(context.Background(), kafka.Message{Key: []byte(key), Value: []byte(value), WriterData: done}); err != nil {
			done(err)
		}
	}, nil
}

func group(j lines.Job) error {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: strings.Split(j.Bootstrap, ","), Topic: j.Topic, GroupID: j.Topic})
	for {
		m, err := reader.FetchMessage(context.Background())
		if err != nil {
			continue // the reader has waited already, and tries again
		}
		lines.Read(int32(m.Partition), m.Offset, m.Key)
		// A commit takes a round trip, so only some records get one. If it fails, the next one makes up for it.
		// A backlog gets none, or a busy machine would need most of a test's time limit for these round trips.
		if m.Offset%10 == 0 && m.HighWaterMark-m.Offset <= 10 {
			reader.CommitMessages(context.Background(), m)
		}
	}
}
