// Program franz-go is a client; the contract is in package clients.
package main

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/oncegate/oncegate/test/clients/lines"
)

func main() {
	if !lines.Admin(admin) && !lines.Defaults(defaults, group) {
		lines.Main("github.com/twmb/franz-go", produce, consume, click)
	}
}

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

func newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	if user := os.Getenv("SASL_USER"); user != "" {
		opts = append(opts, kgo.SASL(plain.Auth{User: user, Pass: os.Getenv("SASL_PASSWORD")}.AsMechanism()))
	}
	return kgo.NewClient(opts...)
}

func produce(j lines.Job) error {
	opts := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(j.Bootstrap, ",")...), kgo.ClientID(j.Client), kgo.DefaultProduceTopic(j.Topic),
		kgo.ProducerBatchCompression(codecs[j.Codec]),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.AlwaysRetryEOF(), // franz-go would take a kill during the handshake for a wrong configuration
	}
	if !j.Idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	client, err := newClient(opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	err = lines.Each(func(r lines.Record) {
		client.Produce(context.Background(), &kgo.Record{Value: r.Value, Partition: r.Partition}, func(rec *kgo.Record, err error) {
			lines.Ack(r, rec.Partition, rec.Offset, err)
		})
	})
	if err != nil {
		return err
	}
	return client.Flush(context.Background())
}

func click(j lines.Job) (int32, int64, error) {
	client, err := newClient(kgo.SeedBrokers(strings.Split(j.Bootstrap, ",")...), kgo.DefaultProduceTopic(j.Topic), kgo.DisableIdempotentWrite())
	if err != nil {
		return 0, -1, err
	}
	defer client.Close()
	r, err := client.ProduceSync(context.Background(), kgo.StringRecord(lines.Click)).First()
	if err != nil {
		return 0, -1, err
	}
	return r.Partition, r.Offset, nil
}

func consume(j lines.Job) error {
	client, err := newClient(kgo.SeedBrokers(j.Bootstrap), kgo.ConsumeTopics(j.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer client.Close()
	for n := 0; n < j.Count; {
		fetches := client.PollFetches(context.Background())
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			lines.Read(r.Partition, r.Offset, r.Value)
			n++
		})
	}
	return nil
}
