// Program sarama is a client; the contract is in package clients.
package main

import (
	"os"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/test/clients/lines"
)

func main() {
	if !lines.Admin(admin) && !lines.Defaults(defaults, group) {
		lines.Main("github.com/IBM/sarama", produce, consume, click)
	}
}

var codecs = map[string]sarama.CompressionCodec{
	"none": sarama.CompressionNone, "gzip": sarama.CompressionGZIP, "snappy": sarama.CompressionSnappy, "lz4": sarama.CompressionLZ4, "zstd": sarama.CompressionZSTD,
}

func config(j lines.Job) *sarama.Config {
	cfg := sarama.NewConfig()
	cfg.ClientID = j.Client
	cfg.Version = sarama.V2_8_0_0
	cfg.Metadata.Retry.Max = 1000
	cfg.Metadata.Retry.Backoff = 20 * time.Millisecond
	return cfg
}

func produce(j lines.Job) error {
	cfg := config(j)
	if j.Idempotent {
		cfg.Net.MaxOpenRequests = 1 // sarama requires this
	}
	cfg.Producer.Idempotent = j.Idempotent
	cfg.Producer.Compression = codecs[j.Codec]
	cfg.Producer.RequiredAcks = sarama.WaitForAll
	cfg.Producer.Return.Successes = true
	cfg.Producer.Flush.MaxMessages = 5
	cfg.Producer.Partitioner = sarama.NewManualPartitioner
	cfg.Producer.Retry.Max = 1000
	cfg.Producer.Retry.Backoff = 20 * time.Millisecond
	client, err := sarama.NewAsyncProducer(strings.Split(j.Bootstrap, ","), cfg)
	if err != nil {
		return err
	}
	var readers, unanswered sync.WaitGroup
	readers.Go(func() {
		for m := range client.Successes() {
			lines.Ack(m.Metadata.(lines.Record), m.Partition, m.Offset, nil)
			unanswered.Done()
		}
	})
	readers.Go(func() {
		for e := range client.Errors() {
			lines.Ack(e.Msg.Metadata.(lines.Record), 0, -1, e.Err)
			unanswered.Done()
		}
	})
	var key sarama.Encoder
	if text, isSet := os.LookupEnv("RECORD_KEY"); isSet {
		key = sarama.StringEncoder(text)
	}
	err = lines.Each(func(r lines.Record) {
		unanswered.Add(1)
		// With its own time, a message is the same in every attempt.
		client.Input() <- &sarama.ProducerMessage{Topic: j.Topic, Partition: r.Partition, Key: key, Value: sarama.ByteEncoder(r.Value), Timestamp: time.Now(), Metadata: r}
	})
	unanswered.Wait() // a producer that is being closed refuses its own retries
	client.AsyncClose()
	readers.Wait()
	return err
}

func click(j lines.Job) (int32, int64, error) {
	cfg := sarama.NewConfig()
	cfg.Producer.Return.Successes = true // a SyncProducer requires this
	producer, err := sarama.NewSyncProducer(strings.Split(j.Bootstrap, ","), cfg)
	if err != nil {
		return 0, -1, err
	}
	defer producer.Close()
	return producer.SendMessage(&sarama.ProducerMessage{Topic: j.Topic, Value: sarama.StringEncoder(lines.Click)})
}

func consume(j lines.Job) error {
	consumer, err := sarama.NewConsumer([]string{j.Bootstrap}, config(j))
	if err != nil {
		return err
	}
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(j.Topic, 0, sarama.OffsetOldest)
	if err != nil {
		return err
	}
	defer partition.Close()
	for range j.Count {
		m := <-partition.Messages()
		lines.Read(m.Partition, m.Offset, m.Value)
	}
	return nil
}
