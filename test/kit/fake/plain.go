package fake

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StartPlain starts a broker that gives out no producer ids, and knows no batch that has one.
func StartPlain(t *testing.T, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	k := Start(t, append([]kfake.Opt{kfake.SeedTopics(1, "orders")}, opts...)...)
	k.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		r := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		r.ErrorCode = kerr.UnsupportedVersion.Code
		return r, nil, true
	})
	k.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		for _, topic := range req.(*kmsg.ProduceRequest).Topics {
			for _, p := range topic.Partitions {
				var b kmsg.RecordBatch
				if err := b.ReadFrom(p.Records); err != nil || b.ProducerID >= 0 {
					t.Errorf("a batch reached the broker with producer id %d: %v", b.ProducerID, err)
				}
			}
		}
		return nil, nil, false
	})
	return k
}

// Stored returns the values in the topic, in order.
func Stored(t *testing.T, k *kfake.Cluster) string {
	t.Helper()
	client := Through(t, Dial(t), k, kgo.ConsumeTopics("orders"))
	defer client.Close()
	var values []string
	end := k.PartitionInfo("orders", 0).HighWatermark
	for int64(len(values)) < end {
		client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return strings.Join(values, " ")
}

// Through returns a client of the topic orders that connects with dial.
func Through(t *testing.T, dial func(ctx context.Context, addr string) (net.Conn, error), k *kfake.Cluster, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(k.ListenAddrs()...), kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}
