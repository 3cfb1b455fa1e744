// Program kafka-go is a client, segmentio's; the contract is in package clients.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/segmentio/kafka-go"

	"github.com/oncegate/oncegate/test/clients/lines"
)

func main() {
	if !lines.Admin(admin) && !lines.Defaults(defaults, group) {
		lines.Main("github.com/segmentio/kafka-go", produce, consume, click)
	}
}

var codecs = map[string]kafka.Compression{"none": 0, "gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd}

func produce(j lines.Job) error {
	// Only the writer's Completion function gets the answer for a batch.
	var mu sync.Mutex
	waiting := make(map[int32][]lines.Record) // unanswered, by partition
	answer := func(partition int32, messages []kafka.Message, err error) {
		mu.Lock()
		defer mu.Unlock()
		for i, m := range messages {
			lines.Ack(waiting[partition][i], partition, m.Offset, err)
		}
		waiting[partition] = waiting[partition][len(messages):]
	}
	writers := make(map[int32]*kafka.Writer)
	writer := func(partition int32) *kafka.Writer {
		mu.Lock()
		defer mu.Unlock()
		if writers[partition] == nil {
			writers[partition] = &kafka.Writer{
				Addr: kafka.TCP(strings.Split(j.Bootstrap, ",")...), Topic: j.Topic, RequiredAcks: kafka.RequireAll, Compression: codecs[j.Codec],
				Balancer:  kafka.BalancerFunc(func(kafka.Message, ...int) int { return int(partition) }),
				BatchSize: 5, BatchTimeout: 2 * time.Millisecond, MaxAttempts: 1000, WriteBackoffMin: 10 * time.Millisecond, WriteBackoffMax: 50 * time.Millisecond,
				Transport:  &kafka.Transport{ClientID: fmt.Sprintf("%s-%d", j.Client, partition)},
				Completion: func(messages []kafka.Message, err error) { answer(partition, messages, err) },
			}
		}
		return writers[partition]
	}
	return lines.PerPartition(func(partition int32, batch []lines.Record) {
		var messages []kafka.Message
		for _, r := range batch {
			// With its own time, a message is the same in every attempt.
			messages = append(messages, kafka.Message{Value: r.Value, Time: timestamp()})
		}
		mu.Lock()
		waiting[partition] = batch
		mu.Unlock()
		// Either Completion got the same error, or the topic doesn't exist and nothing was
		// sent.
		if err := writer(partition).WriteMessages(context.Background(), messages...); err != nil {
			mu.Lock()
			left := len(waiting[partition])
			mu.Unlock()
			answer(partition, messages[len(messages)-left:], err)
		}
	})
}

func timestamp() time.Time {
	if millis, err := strconv.ParseInt(os.Getenv("TIMESTAMP"), 10, 64); err == nil {
		return time.UnixMilli(millis)
	}
	return time.Now()
}

func click(j lines.Job) (partition int32, offset int64, err error) {
	offset = -1
	connections := &kafka.Transport{} // otherwise all writers of a process share them
	defer connections.CloseIdleConnections()
	writer := &kafka.Writer{
		Transport: connections,
		Addr:      kafka.TCP(strings.Split(j.Bootstrap, ",")...), Topic: j.Topic, RequiredAcks: kafka.RequireOne, // by default, it asks for no answer
		BatchTimeout: time.Millisecond, // by default, it waits for a second
		Completion: func(messages []kafka.Message, err error) {
			if err == nil {
				partition, offset = int32(messages[0].Partition), messages[0].Offset
			}
		},
	}
	defer writer.Close()
	err = writer.WriteMessages(context.Background(), kafka.Message{Value: []byte(lines.Click)})
	return partition, offset, err
}

func consume(j lines.Job) error {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{j.Bootstrap}, Topic: j.Topic, Partition: 0, MaxWait: 200 * time.Millisecond})
	defer reader.Close()
	for range j.Count {
		m, err := reader.ReadMessage(context.Background())
		if err != nil {
			return err
		}
		lines.Read(int32(m.Partition), m.Offset, m.Value)
	}
	return nil
}
