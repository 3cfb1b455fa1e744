package kafkalog

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog/lockstep"
)

// merging is a client's connection whose requests are merged.
type merging struct {
	ClientConn
	tasks  lockstep.Tasks
	events []string // the names of the requests, and "wait" for each round trip
}

func newMerging(ask Ask) *merging {
	m := &merging{versions: Versions{fetch: 10, produce: 8}}
	arrived := 0 // the responses to so many events are there
	send := func(req kmsg.Request) Await {
		m.events = append(m.events, kmsg.NameForKey(req.Key()))
		position := len(m.events)
		resp, err := ask(context.Background(), req)
		return func() (kmsg.Response, error) {
			if position > arrived {
				m.events = append(m.events, "wait")
				arrived = len(m.events)
			}
			return resp, err
		}
	}
	m.Merger = &Merger{Send: send, Yield: m.tasks.Yield}
	return m
}

func (m *merging) expect(t *testing.T, events ...string) {
	t.Helper()
	if !slices.Equal(m.events, events) {
		t.Errorf("got %v, want %v", m.events, events)
	}
}

// A merged response has room for only some partitions. The others are asked for again, together.
func TestMergedFetchIsFull(t *testing.T) {
	t.Parallel()
	m := newMerging((&broker{batch: stamped(7, 0, 3), room: 2}).ask)
	indexes := []int32{4, 2, 9, 0, 5, 1}
	m.tasks.Run(len(indexes), func(n int) {
		found, err := m.Log("orders", indexes[n]).Find(t.Context(), Search{ProducerID: 7, BaseSequence: 3, Reach: resolver.Written})
		if found.Batch == nil {
			t.Errorf("not found in %d; %v", indexes[n], err)
		}
	})
	m.expect(t, "ListOffsets", "Fetch", "wait", "Fetch", "wait", "Fetch", "wait")
}

// A reader that is over its quota gets a response without topics. Each task must ask again.
func TestMergedFetchIsThrottled(t *testing.T) {
	t.Parallel()
	b, isThrottled := &broker{batch: stamped(7, 0, 3), room: 2}, true
	m := newMerging(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		if isThrottled {
			isThrottled = false
			return &kmsg.FetchResponse{ThrottleMillis: 1}, nil
		}
		return b.ask(ctx, req)
	})
	m.tasks.Run(2, func(n int) {
		found, err := m.Log("orders", int32(n)).Find(t.Context(), Search{ProducerID: 7, BaseSequence: 3})
		if found.Batch == nil {
			t.Errorf("not found in %d; %v", n, err)
		}
	})
	m.expect(t, "Fetch", "wait", "Fetch", "wait")
}

func TestEveryTaskLearnsOfAFailure(t *testing.T) {
	t.Parallel()
	m := newMerging(func(context.Context, kmsg.Request) (kmsg.Response, error) { return nil, io.EOF })
	m.tasks.Run(3, func(n int) {
		if _, err := m.Log("orders", int32(n)).End(t.Context()); err != io.EOF {
			t.Errorf("task %d got %v", n, err)
		}
	})
	m.expect(t, "ListOffsets", "wait")
}

// A request has room for a partition only once, and no request may overtake another one about that partition.
func TestRequestsAboutAPartitionKeepTheirOrder(t *testing.T) {
	t.Parallel()
	m := newMerging((&broker{}).ask)
	m.Merger.Post(ListOffsetsRequest("orders", AsConsumer, Newest, 0))
	m.Merger.Post(ListOffsetsRequest("orders", AsConsumer, Newest, 0))
	m.Merger.Post(ListOffsetsRequest("orders", AsConsumer, Newest, 1))
	m.Merger.Post(ListOffsetsRequest("refunds", AsConsumer, Newest, 2))()
	m.expect(t, "ListOffsets", "ListOffsets", "ListOffsets", "wait")
}

// A search waits for a batch that may be on its way. Those of many partitions must not wait one after the other.
func TestSearchesPauseTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMerging((&broker{batch: stamped(7, 0, 3), room: 100}).ask)
		began := time.Now()
		m.tasks.Run(100, func(n int) {
			found, err := m.Log("orders", int32(n)).Find(t.Context(), Search{ProducerID: 8})
			if found.Batch != nil || err != nil {
				t.Errorf("partition %d: %v, %v", n, found, err)
			}
		})
		if took := time.Since(began); took != searchAttempts*searchPause {
			t.Errorf("the searches took %v", took)
		}
	})
}
