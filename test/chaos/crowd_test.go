package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit/referee"
)

// crowd is the mode in which several producers share a client id and write equal messages
// to the same partitions. Some of them live only for one message.
const crowd = "crowd"

// The number of producers of each kind in a crowd.
const (
	staying = 2
	passing = 2
)

// equalMessage returns a record that equals many others, and notes it in the history. So does its
// time, which changes once a second. A whole second would prove no retry. All messages with
// its key have the same value, so that a later one doesn't replace it.
func (r *run) equalMessage(rec referee.Record, partition int32) *kgo.Record {
	key, value := fmt.Sprintf("%s/clicks %d", r.name, partition), "click"
	if rec.Seq/equalEvery%2 == 0 {
		key, value = fmt.Sprintf("%s/beats %d", r.name, partition), ""
	}
	r.history.SentEqual(rec, key, value)
	at := time.Now().Truncate(time.Second).Add(time.Millisecond)
	return &kgo.Record{Key: []byte(key), Value: []byte(value), Partition: partition, Timestamp: at}
}

// produceCrowd writes until stop is closed, and returns after the last answer.
func (r *run) produceCrowd(ctx context.Context, bootstrap, topic string, stop <-chan struct{}) error {
	var producers sync.WaitGroup
	errs := make([]error, staying+passing)
	for n := range staying + passing {
		producers.Go(func() {
			if n < staying {
				errs[n] = r.stay(ctx, fmt.Sprintf("%s-%d", r.name, n), bootstrap, topic, stop)
			} else {
				errs[n] = r.pass(ctx, fmt.Sprintf("%s-%d", r.name, n), bootstrap, topic, stop)
			}
		})
	}
	producers.Wait()
	return errors.Join(errs...)
}

// stay runs one producer, which writes to all partitions.
func (r *run) stay(ctx context.Context, name, bootstrap, topic string, stop <-chan struct{}) error {
	client, err := kgo.NewClient(r.options(bootstrap, topic)...)
	if err != nil {
		return err
	}
	defer client.Close()
	for seq := int64(0); ; seq++ {
		rec := referee.Record{Client: name, Seq: seq}
		client.Produce(ctx, r.equalMessage(rec, int32(seq%partitions)), func(k *kgo.Record, err error) {
			r.answer(rec, k.Partition, k.Offset, err)
		})
		select {
		case <-time.After(tick / 2):
		case <-stop:
			return client.Flush(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// pass opens a producer for each message.
func (r *run) pass(ctx context.Context, name, bootstrap, topic string, stop <-chan struct{}) error {
	for seq := int64(0); ; seq++ {
		client, err := kgo.NewClient(r.options(bootstrap, topic)...)
		if err != nil {
			return err
		}
		rec := referee.Record{Client: name, Seq: seq}
		k, err := client.ProduceSync(ctx, r.equalMessage(rec, int32(seq%partitions))).First()
		r.answer(rec, k.Partition, k.Offset, err)
		client.Close()
		select {
		case <-time.After(tick):
		case <-stop:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
